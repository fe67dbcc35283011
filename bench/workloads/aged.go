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

// Transactions of 100 puts, whose keys look like UUIDs.
func loadRandomKeys() result {
	out := drive(conns(1), 8, randomKeys/100, func(c *v3.Client, _, i int) {
		var puts []v3.Op
		for n := i * 100; n < i*100+100; n++ {
			h := md5.Sum([]byte(strconv.Itoa(n)))
			k := fmt.Sprintf("user/%x-%x-%x-%x-%x", h[:4], h[4:6], h[6:8], h[8:10], h[10:])
			puts = append(puts, v3.OpPut(k, value(100)))
		}
		must(c.Txn(ctx).Then(puts...).Commit())
	})
	out.Ops = randomKeys
	return out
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
