// The shapes of the load. They imitate YCSB, Kubernetes and etcd's own benchmarks.
package main

import (
	"math/rand"
	"sort"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	v3 "go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/clientv3/concurrency"
	pb "go.etcd.io/etcd/etcdserver/etcdserverpb"
)

func put(size int) op {
	return func(c *v3.Client, _, _ int) { must(c.Put(ctx, key("p/", rand.Intn(10000)), value(size))) }
}
func get(keys, size int, o ...v3.OpOption) op {
	prefix := key("g", size)
	fill(prefix, keys, size)
	return func(c *v3.Client, _, _ int) {
		expect(len(must(c.Get(ctx, key(prefix, rand.Intn(keys)), o...)).Kvs[0].Value), size)
	}
}
func span(n int, o ...v3.OpOption) op { return spanAmong("r/", 12000, n, o...) }
func spanAmong(prefix string, keys, n int, o ...v3.OpOption) op {
	fill(prefix, keys, 256)
	return func(c *v3.Client, _, _ int) {
		at := rand.Intn(keys - n)
		expect(int(must(c.Get(ctx, key(prefix, at), append([]v3.OpOption{v3.WithRange(key(prefix, at+n))}, o...)...)).Count), n)
	}
}

const pods = "/registry/pods/default/web-7d9f8c6b5-"

func paged() op {
	fill(pods, 5000, 3000)
	return func(c *v3.Client, _, _ int) {
		from, rev, n := pods, int64(0), 0
		for more := true; more; {
			r := must(c.Get(ctx, from, v3.WithRange(v3.GetPrefixRangeEnd(pods)), v3.WithLimit(500), v3.WithRev(rev)))
			if rev == 0 {
				rev = r.Header.Revision
			}
			from, more, n = string(r.Kvs[len(r.Kvs)-1].Key)+"\x00", r.More, n+len(r.Kvs)
		}
		expect(n, 5000)
	}
}

// Another client puts 50 times a second meanwhile.
func beside(r run) run { return besideEvery(20*time.Millisecond, r) }
func besideEvery(pause time.Duration, r run) run {
	c := conns(1)[0]
	return func() result {
		done, tick, ms := make(chan result), time.NewTicker(pause), []float64{0}
		defer tick.Stop()
		go func() { done <- r() }()
		for {
			select {
			case out := <-done:
				sort.Float64s(ms)
				out.PutP99 = ms[len(ms)*99/100]
				return out
			case <-tick.C:
				start := time.Now()
				put(256)(c, 0, 0)
				ms = append(ms, time.Since(start).Seconds()*1000)
			}
		}
	}
}
func swap(c *v3.Client, k string, size int) {
	rev := must(c.Get(ctx, k)).Kvs[0].ModRevision
	for {
		r := must(c.Txn(ctx).If(v3.Compare(v3.ModRevision(k), "=", rev)).Then(v3.OpPut(k, value(size))).Else(v3.OpGet(k)).Commit())
		if r.Succeeded {
			return
		}
		rev = r.Responses[0].GetResponseRange().Kvs[0].ModRevision
	}
}
func ycsb(kind byte, readPercent, n int) run {
	const keys = 10000
	fill("y/", keys, 1000)
	var zipf [32]*rand.Zipf
	for w := range zipf {
		zipf[w] = rand.NewZipf(rand.New(rand.NewSource(int64(w))), 1.01, 1, keys-1)
	}
	top := int64(keys)
	return loop(6, 32, n, func(c *v3.Client, w, _ int) {
		rank, reads := int(zipf[w].Uint64()), rand.Intn(100) < readPercent
		k := key("y/", rank*7919%keys)
		switch {
		case reads && kind == 'd':
			must(c.Get(ctx, key("y/", int(atomic.LoadInt64(&top))-rank)))
		case reads && kind == 'e':
			must(c.Get(ctx, k, v3.WithRange("y0"), v3.WithLimit(1+rand.Int63n(100))))
		case reads:
			must(c.Get(ctx, k))
		case kind == 'd' || kind == 'e':
			must(c.Put(ctx, key("y/", int(atomic.AddInt64(&top, 1))), value(1000)))
		case kind == 'f':
			must(c.Get(ctx, k))
			fallthrough
		default:
			must(c.Put(ctx, k, value(1000)))
		}
	})
}

// Transactions that either read the first 100 keys or put one.
func heat(size, readsOfNine, n int) run {
	prefix := key("h", size)
	fill(prefix, 1000, size)
	return loop(32, 32, n, func(c *v3.Client, _, i int) {
		o := v3.OpPut(key(prefix, rand.Intn(1000)), value(size))
		if i%9 < readsOfNine {
			o = v3.OpGet(prefix, v3.WithPrefix(), v3.WithLimit(100))
		}
		must(c.Txn(ctx).Then(o).Commit())
	})
}
func watch(c *v3.Client, k string, seen *sync.WaitGroup, o ...v3.OpOption) {
	ch := c.Watch(ctx, k, append(o, v3.WithCreatedNotify())...)
	<-ch
	go func() {
		for r := range ch {
			seen.Add(-len(r.Events))
		}
	}()
}

// One operation is one delivered event.
func fanOut(connections, watchers, puts int) run {
	k, cs, seen := key("w/", next()), conns(connections), new(sync.WaitGroup)
	drive(cs, 50, watchers, func(_ *v3.Client, _, i int) { watch(cs[i%connections], k, seen) })
	return per(watchers, loop(1, 1, puts, func(c *v3.Client, _, _ int) {
		seen.Add(watchers)
		must(c.Put(ctx, k, value(256)))
		seen.Wait()
	}))
}
func per(n int, r run) run { return func() result { out := r(); out.Ops *= n; return out } }

// Each lease is renewed once in three seconds, as for a TTL of ten. The renewals are spread evenly.
func keepAlive(leases int) run {
	cs, ids := conns(100), make([]v3.LeaseID, leases)
	drive(cs[:1], 300, leases, func(c *v3.Client, _, i int) { ids[i] = must(c.Grant(ctx, 3600)).ID })
	send, seen := renewers(cs)
	round := func(pause time.Duration) {
		start := time.Now()
		for i, id := range ids {
			time.Sleep(time.Until(start.Add(pause * time.Duration(i))))
			send(i, id)
		}
		seen.Wait()
	}
	round(0)
	return func() result { round(3 * time.Second / time.Duration(leases)); return result{Ops: leases} }
}
func locks(names, n int) run {
	cs, prefix := conns(20), key("l/", next())
	var sessions []*concurrency.Session
	for _, c := range cs {
		sessions = append(sessions, must(concurrency.NewSession(c, concurrency.WithTTL(3600))))
	}
	return loopOn(cs, 20, n, func(_ *v3.Client, w, _ int) {
		m := concurrency.NewMutex(sessions[w], key(prefix, w%names))
		ok(m.Lock(ctx))
		ok(m.Unlock(ctx))
	})
}
func stm(keys, n int) run {
	return loop(10, 10, n, func(c *v3.Client, _, _ int) {
		at := rand.Intn(keys)
		must(concurrency.NewSTM(c, func(s concurrency.STM) error {
			for _, k := range []string{key("s/", at), key("s/", (at+1)%keys)} {
				v, _ := strconv.Atoi(s.Get(k))
				s.Put(k, strconv.Itoa(v+1))
			}
			return nil
		}))
	})
}

const bulkKeys = 50000

func bulk() result {
	filled["b/"] = true
	order := rand.Perm(bulkKeys)
	out := drive(conns(1), 8, bulkKeys/100, func(c *v3.Client, _, i int) {
		var puts []v3.Op
		for _, k := range order[i*100 : i*100+100] {
			puts = append(puts, v3.OpPut(key("b/", k), value(256)))
		}
		must(c.Txn(ctx).Then(puts...).Commit())
	})
	out.Ops = bulkKeys
	return out
}
func onBulk(before func(*v3.Client), f func(*v3.Client)) run {
	c := conns(1)[0]
	if !filled["b/"] {
		bulk()
	}
	before(c)
	return beside(func() result { f(c); return result{Ops: bulkKeys} })
}
func nothing(*v3.Client)  {}
func remove(c *v3.Client) { must(c.Delete(ctx, "b/", v3.WithPrefix())) }
func compact(c *v3.Client) {
	must(c.Compact(ctx, must(c.Put(ctx, "c", "")).Header.Revision, v3.WithCompactPhysical()))
}

// The headline's shape: 1,000 outstanding puts on 10,000 keys. Puts and compaction are warmed up.
func burst() run {
	cs := conns(1)
	filled["burst"] = true
	drive(cs, 1000, 25000, put(256))
	compact(cs[0])
	flush()
	return func() result { return drive(cs, 1000, 30000, put(256)) }
}
func connect(n int) run {
	return loop(1, 4, n, func(_ *v3.Client, _, i int) { c := dial(i); must(c.Get(ctx, "p/")); c.Close() })
}

func renewers(cs []*v3.Client) (func(int, v3.LeaseID), *sync.WaitGroup) {
	seen := new(sync.WaitGroup)
	var streams []pb.Lease_LeaseKeepAliveClient
	for _, c := range cs {
		s := must(pb.NewLeaseClient(c.ActiveConnection()).LeaseKeepAlive(ctx))
		streams = append(streams, s)
		go func() {
			for r, err := s.Recv(); err == nil; r, err = s.Recv() {
				expect(int(r.TTL), 3600)
				seen.Done()
			}
		}()
	}
	return func(i int, id v3.LeaseID) {
		seen.Add(1)
		ok(streams[i%len(streams)].Send(&pb.LeaseKeepAliveRequest{ID: int64(id)}))
	}, seen
}
