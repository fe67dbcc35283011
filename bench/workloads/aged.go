// Data as a store holds it after months: many keys, written and overwritten in random order.
package main

import (
	"crypto/md5"
	"fmt"
	"math/rand"
	"sort"
	"strconv"

	v3 "go.etcd.io/etcd/clientv3"
)

const (
	agedKeys       = 120000
	agedOverwrites = 80000
	randomKeys     = 1000000
)

func scatteredList() run { return loop(1, 1, 8, spanAmong("a/", agedKeys, 10000)) }

// It overwrites keys at random. The work is the compaction of their old values.
func agedCompaction() run {
	cs := conns(1)
	fill("a/", agedKeys, 256)
	if !filled["aged"] {
		filled["aged"] = true
		compact(cs[0])
	}
	drive(cs, 1000, agedOverwrites, func(c *v3.Client, _, _ int) {
		must(c.Put(ctx, key("a/", rand.Intn(agedKeys)), value(256)))
	})
	flush()
	return func() result { compact(cs[0]); return result{Ops: agedOverwrites} }
}

func agedList() run {
	if !filled["aged"] {
		for round := 0; round < 3; round++ {
			agedCompaction()()
		}
		flush()
	}
	return scatteredList()
}

func uuidKey(n int) string {
	h := md5.Sum([]byte(strconv.Itoa(n)))
	return fmt.Sprintf("user/%x-%x-%x-%x-%x", h[:4], h[4:6], h[6:8], h[8:10], h[10:])
}

// Transactions of 100 puts.
func loadRandomKeys() result {
	filled["user/"] = true
	out := drive(conns(1), 8, randomKeys/100, func(c *v3.Client, _, i int) {
		var puts []v3.Op
		for n := i * 100; n < i*100+100; n++ {
			puts = append(puts, v3.OpPut(uuidKey(n), value(100)))
		}
		must(c.Txn(ctx).Then(puts...).Commit())
	})
	out.Ops = randomKeys
	return out
}

// Only one key in fifty is overwritten, so the old values lie far apart.
func sparseCompaction() run {
	if !filled["user/"] {
		loadRandomKeys()
	}
	cs := conns(1)
	compact(cs[0])
	out := drive(cs, 1000, randomKeys/50, func(c *v3.Client, _, _ int) {
		must(c.Put(ctx, uuidKey(rand.Intn(randomKeys)), value(100)))
	})
	return func() result { compact(cs[0]); return result{Ops: out.Ops} }
}

// The median of the members' files.
func fileSize() result {
	var all []result
	for i, c := range conns(len(urls)) {
		all = append(all, result{FileBytes: must(c.Status(ctx, urls[i])).DbSize})
	}
	sort.Slice(all, func(a, b int) bool { return all[a].FileBytes < all[b].FileBytes })
	return all[len(all)/2]
}
