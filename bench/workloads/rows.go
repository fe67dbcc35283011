// Each row prepares its data, and returns the work to measure.
package main

import (
	"math/rand"
	"sync"
	"time"

	v3 "go.etcd.io/etcd/clientv3"
)

var rows = map[string]func() run{
	"warm": func() run {
		return loop(3, 60, 3000, func(c *v3.Client, w, i int) { put(256)(c, w, i); must(c.Get(ctx, "p/")) })
	},
	"put-1000-clients":    func() run { return loop(100, 1000, 10000, put(256)) },
	"put-10-clients":      func() run { return loop(10, 10, 3000, put(256)) },
	"put-1-client":        func() run { return loop(1, 1, 700, put(256)) },
	"put-1000-conns":      func() run { return loop(1000, 1000, 6000, put(256)) },
	"get-1000-clients":    func() run { return loop(100, 1000, 15000, get(1000, 256)) },
	"get-serializable":    func() run { return loop(100, 1000, 15000, get(1000, 256, v3.WithSerializable())) },
	"get-1-client":        func() run { return loop(1, 1, 1500, get(1000, 256)) },
	"connect":             func() run { return connect(1000) },
	"ycsb-a":              func() run { return ycsb('a', 50, 5000) },
	"ycsb-b":              func() run { return ycsb('b', 95, 6000) },
	"ycsb-c":              func() run { return ycsb('c', 100, 8000) },
	"ycsb-d":              func() run { return ycsb('d', 95, 6000) },
	"ycsb-e":              func() run { return ycsb('e', 95, 1200) },
	"ycsb-f":              func() run { return ycsb('f', 50, 4000) },
	"heat-256-writes":     func() run { return heat(256, 1, 2700) },
	"heat-256-reads":      func() run { return heat(256, 8, 900) },
	"heat-16k-reads":      func() run { return heat(16384, 8, 135) },
	"put-4k":              func() run { return loop(6, 32, 3000, put(4096)) },
	"put-100k":            func() run { return loop(6, 12, 400, put(100000)) },
	"put-1m":              func() run { return loop(3, 3, 45, put(1000000)) },
	"get-100k":            func() run { return loop(6, 12, 1500, get(50, 100000)) },
	"get-1m":              func() run { return loop(3, 3, 200, get(10, 1000000)) },
	"range-100":           func() run { return loop(1, 4, 1000, span(100)) },
	"range-1000":          func() run { return loop(1, 1, 120, span(1000)) },
	"range-10000":         func() run { return loop(1, 1, 12, span(10000)) },
	"range-10000-busy":    func() run { return beside(loop(1, 1, 6, span(10000))) },
	"keys-10000":          func() run { return loop(1, 1, 15, span(10000, v3.WithKeysOnly())) },
	"count-10000":         func() run { return loop(1, 1, 300, span(10000, v3.WithCountOnly())) },
	"pods-paged":          func() run { return loop(1, 1, 9, paged()) },
	"pods-paged-busy":     func() run { return beside(loop(1, 1, 6, paged())) },
	"fan-out-10-conns":    func() run { return fanOut(10, 1000, 40) },
	"fan-out-500-conns":   func() run { return fanOut(500, 500, 40) },
	"keep-alive-300":      func() run { return keepAlive(300) },
	"keep-alive-10000":    func() run { return keepAlive(10000) },
	"mutex-free":          func() run { return locks(20, 1500) },
	"mutex-contended":     func() run { return locks(1, 240) },
	"stm-1000-keys":       func() run { return stm(1000, 1200) },
	"stm-8-keys":          func() run { return stm(8, 300) },
	"load":                func() run { return bulk },
	"restart":             func() run { return onBulk(nothing, nothing) },
	"compact-overwritten": func() run { return onBulk(func(*v3.Client) { bulk() }, compact) },
	"delete-prefix":       func() run { return onBulk(nothing, remove) },
	"compact-deleted":     func() run { return onBulk(remove, compact) },
	"tls-put":             func() run { return loop(6, 32, 4000, put(256)) },
	"tls-get":             func() run { return loop(6, 32, 8000, get(1000, 256)) },
	"tls-connect-login":   func() run { return connect(12) },
	"range-scattered":     scatteredList,
	"range-aged":          agedList,
	"compact-aged":        agedCompaction,
	"compact-aged-busy":   func() run { return besideEvery(2*time.Millisecond, agedCompaction()) },
	"load-million":        func() run { return loadRandomKeys },
	"compact-million":     sparseCompaction,
	"file-size":           func() run { return fileSize },
	"put-burst":           burst,
	"compact-burst": func() run {
		if !filled["burst"] {
			burst()()
		}
		c := conns(1)[0]
		flush()
		return func() result { compact(c); return result{Ops: 30000} }
	},
	"pods-update": func() run {
		fill(pods, 5000, 3000)
		cs, seen := conns(3), new(sync.WaitGroup)
		for _, c := range cs {
			watch(c, pods, seen, v3.WithPrefix(), v3.WithPrevKV())
		}
		r := loopOn(cs, 16, 2000, func(c *v3.Client, _, _ int) { seen.Add(3); swap(c, key(pods, rand.Intn(5000)), 3000) })
		return func() result { defer seen.Wait(); return r() }
	},
	"put-5000-watched": func() run {
		cs, seen := conns(30), new(sync.WaitGroup)
		drive(cs, 30, 5000, func(c *v3.Client, _, i int) { watch(c, key("o/", i)+"/", seen, v3.WithPrefix()) })
		r := loopOn(cs, 30, 2000, func(c *v3.Client, _, _ int) {
			seen.Add(1)
			must(c.Put(ctx, key("o/", rand.Intn(5000))+"/a", value(256)))
		})
		return func() result { defer seen.Wait(); return r() }
	},
	// 100 watchers of different prefixes come back 5,000 revisions late.
	"watch-resume": func() run {
		cs, seen := conns(1), new(sync.WaitGroup)
		from := must(cs[0].Get(ctx, "u")).Header.Revision + 1
		drive(cs, 300, 5000, func(c *v3.Client, _, i int) { must(c.Put(ctx, key(key("u/", i%100), i), value(256))) })
		return func() result {
			seen.Add(5000)
			drive(cs, 100, 100, func(c *v3.Client, _, i int) { watch(c, key("u/", i), seen, v3.WithPrefix(), v3.WithRev(from)) })
			seen.Wait()
			return result{Ops: 100}
		}
	},
	"lease-life": func() run {
		return loop(6, 32, 1500, func(c *v3.Client, w, _ int) {
			id := must(c.Grant(ctx, 60)).ID
			must(c.Put(ctx, key("e/", w), value(256), v3.WithLease(id)))
			must(c.Revoke(ctx, id))
		})
	},
}
