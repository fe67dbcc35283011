// Package exactlyonce lets etcd's clientv3 retry its writes safely at Quorate. Copy it into your
// program. It needs Go 1.18 or later. docs/internals/SESSION-HEADERS.md has the protocol.
package exactlyonce

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"strconv"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

var writes = map[string]bool{
	"/etcdserverpb.KV/Put": true, "/etcdserverpb.KV/DeleteRange": true, "/etcdserverpb.KV/Txn": true,
	"/etcdserverpb.KV/Compact": true, "/etcdserverpb.Lease/LeaseGrant": true, "/etcdserverpb.Lease/LeaseRevoke": true,
}

// Session numbers the writes of one client.
type Session struct {
	name  string
	slots chan struct{} // writes that have a number
	mu    sync.Mutex
	token string
	last  int64          // the last number given out
	acked int64          // all answers up to here have arrived
	ended map[int64]bool // and these above it
}

func NewSession(name string) *Session {
	return &Session{name: name, slots: make(chan struct{}, 50)}
}

// Intercept is a grpc.UnaryClientInterceptor:
//
//	session := exactlyonce.NewSession("orders")
//	clientv3.New(clientv3.Config{
//		Endpoints:   endpoints,
//		DialOptions: []grpc.DialOption{grpc.WithChainUnaryInterceptor(session.Intercept)},
//	})
func (s *Session) Intercept(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn,
	invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	if !writes[method] {
		return invoke(ctx, method, req, reply, cc, opts...)
	}
	select {
	case s.slots <- struct{}{}:
	case <-ctx.Done():
		return status.FromContextError(ctx.Err()).Err()
	}
	seq, err := s.take(ctx, cc, invoke)
	if err != nil {
		<-s.slots
		return err
	}
	for {
		usedUp, again, err := s.try(ctx, seq, method, req, reply, cc, invoke, opts...)
		if usedUp {
			s.end(seq, true)
			return err // the write's own end, good or bad
		}
		if ctx.Err() != nil || !again {
			go s.useUp(seq, cc, invoke)
			return err // in doubt, once at most: see quorate-outcome
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// take gives out the next number, and opens the session before the first.
func (s *Session) take(ctx context.Context, cc *grpc.ClientConn, invoke grpc.UnaryInvoker) (int64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.token == "" {
		nonce := make([]byte, 16)
		if _, err := rand.Read(nonce); err != nil {
			return 0, err
		}
		var header metadata.MD
		open := metadata.AppendToOutgoingContext(ctx, "quorate-session-open", s.name, "quorate-nonce", hex.EncodeToString(nonce))
		err := invoke(open, "/etcdserverpb.Maintenance/Status", &pb.StatusRequest{}, &pb.StatusResponse{}, cc, grpc.Header(&header))
		if err != nil {
			return 0, err
		}
		last, err := strconv.ParseInt(first(header, "quorate-last-seq"), 10, 64)
		if err != nil {
			return 0, status.Error(codes.Unimplemented, "this server keeps no sessions")
		}
		s.token, s.last, s.acked, s.ended = first(header, "quorate-session"), last, last, map[int64]bool{}
	}
	s.last++
	return s.last, nil
}

// try sends the request under its number, and tells whether the answer carries it back; if not,
// whether the same request may end otherwise after a while.
func (s *Session) try(ctx context.Context, seq int64, method string, req, reply any, cc *grpc.ClientConn,
	invoke grpc.UnaryInvoker, opts ...grpc.CallOption) (usedUp, again bool, err error) {
	s.mu.Lock()
	token, acked := s.token, s.acked
	s.mu.Unlock()
	number := strconv.FormatInt(seq, 10)
	numbered := metadata.AppendToOutgoingContext(ctx,
		"quorate-session", token, "quorate-seq", number, "quorate-acked", strconv.FormatInt(acked, 10))
	var header, trailer metadata.MD
	err = invoke(numbered, method, req, reply, cc, append(opts, grpc.Header(&header), grpc.Trailer(&trailer))...)
	usedUp = first(header, "quorate-seq") == number || first(trailer, "quorate-seq") == number
	return usedUp, passing(err) && first(trailer, "quorate-code") != "SESSION_FENCED", err
}

// useUp sees to it that the number of a write that was given up stands in nobody's way.
func (s *Session) useUp(seq int64, cc *grpc.ClientConn, invoke grpc.UnaryInvoker) {
	for {
		usedUp, again, _ := s.try(context.Background(), seq, "/etcdserverpb.KV/Txn", &pb.TxnRequest{}, &pb.TxnResponse{}, cc, invoke)
		if usedUp || !again { // not again: the session is over, or the client closed
			s.end(seq, usedUp)
			return
		}
		time.Sleep(time.Second)
	}
}

// end gives the slot of a write back.
func (s *Session) end(seq int64, usedUp bool) {
	<-s.slots
	if !usedUp {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended[seq] = true
	for s.ended[s.acked+1] {
		delete(s.ended, s.acked+1)
		s.acked++
	}
}

// passing tells whether the same call may end otherwise after a while.
func passing(err error) bool {
	switch status.Code(err) {
	case codes.Unavailable, codes.Unknown, codes.Internal, codes.Aborted, codes.ResourceExhausted, codes.DeadlineExceeded:
		return true
	}
	return false
}

func first(md metadata.MD, name string) string {
	if values := md.Get(name); len(values) > 0 {
		return values[0]
	}
	return ""
}
