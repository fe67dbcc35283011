// Connections, loops of calls, and filling the store.
package main

import (
	"context"
	"fmt"
	"math/rand"
	"os"
	"sort"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	v3 "go.etcd.io/etcd/clientv3"
)

type result struct {
	Ops int     `json:"ops"`
	P50 float64 `json:"p50,omitempty"`
	P99 float64 `json:"p99,omitempty"`
	// Of another client's puts meanwhile.
	PutP99    float64 `json:"putP99,omitempty"`
	FileBytes int64   `json:"fileBytes,omitempty"`
}
type run = func() result
type op = func(c *v3.Client, worker, i int)

var (
	ctx    = context.Background()
	urls   = strings.Split(os.Args[1], ",") // The leader is moved to the front.
	config = v3.Config{DialTimeout: time.Minute}
	opened []*v3.Client
	filled = map[string]bool{}
	noise  = func() string { b := make([]byte, 2<<20); rand.Read(b); return string(b) }()
	serial int64
)

func must[T any](v T, err error) T { ok(err); return v }
func ok(err error) {
	if err != nil {
		panic(err)
	}
}
func expect(got, want int) {
	if got != want {
		panic(fmt.Sprint("got ", got, ", expected ", want))
	}
}
func next() int                       { return int(atomic.AddInt64(&serial, 1)) }
func value(n int) string              { at := rand.Intn(1 << 20); return noise[at : at+n] }
func key(prefix string, i int) string { return fmt.Sprintf("%s%08d", prefix, i) }
func dial(i int) *v3.Client {
	c := config
	c.Endpoints = []string{urls[i%len(urls)]}
	return must(v3.New(c))
}

// Connections go to the members in turn. They are closed before the next row.
func conns(n int) []*v3.Client {
	cs := make([]*v3.Client, n)
	for i := range cs {
		cs[i] = dial(i)
	}
	opened = append(opened, cs...)
	return cs
}

func drive(cs []*v3.Client, workers, n int, f op) result {
	var at int64
	var wg sync.WaitGroup
	ms := make([]float64, n)
	for w := 0; w < workers; w++ {
		wg.Add(1)
		go func(w int) {
			defer wg.Done()
			for i := int(atomic.AddInt64(&at, 1)) - 1; i < n; i = int(atomic.AddInt64(&at, 1)) - 1 {
				start := time.Now()
				f(cs[w%len(cs)], w, i)
				ms[i] = time.Since(start).Seconds() * 1000
			}
		}(w)
	}
	wg.Wait()
	sort.Float64s(ms)
	return result{Ops: n, P50: ms[n/2], P99: ms[n*99/100]}
}

// A third of the calls warm up first.
func loop(connections, workers, n int, f op) run { return loopOn(conns(connections), workers, n, f) }
func loopOn(cs []*v3.Client, workers, n int, f op) run {
	drive(cs, workers, n/3+1, f)
	return func() result { return drive(cs, workers, n, f) }
}

// Keys are written one by one in random order, as in a store that has lived for a while.
func fill(prefix string, n, size int) {
	if !filled[prefix] {
		filled[prefix] = true
		order, workers := rand.Perm(n), 2+(1<<20)/(size+2048)
		drive(conns(1), workers, n, func(c *v3.Client, _, i int) { must(c.Put(ctx, key(prefix, order[i]), value(size))) })
		flush()
	}
}

// A hash makes a member finish its flush, for which the next row would pay otherwise.
func flush() {
	if config.TLS == nil {
		drive(conns(3), 3, 3, func(c *v3.Client, _, i int) { must(c.HashKV(ctx, urls[i], 0)) })
	}
}
