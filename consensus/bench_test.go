package consensus

import (
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/drover-io/drover/internal/testing/waitfor"
)

// countingFSM is an FSM that only counts commands.
type countingFSM struct{ applied atomic.Uint64 }

func (b *countingFSM) Apply(entries []Committed) []any {
	results := make([]any, len(entries))
	for i := range results {
		results[i] = b.applied.Add(1)
	}
	return results
}

func (b *countingFSM) Snapshot() func(io.Writer) error { return func(io.Writer) error { return nil } }

func (b *countingFSM) Restore(io.Reader) error { return nil }

// tcpLayer is a raft.StreamLayer over loopback TCP.
type tcpLayer struct{ net.Listener }

func (tcpLayer) Dial(a raft.ServerAddress, d time.Duration) (net.Conn, error) {
	return net.DialTimeout("tcp", string(a), d)
}

// benchCluster starts three in-process servers that sync every write to disk.
func benchCluster(b *testing.B) (leader *Consensus, all []*Consensus) {
	var first []Server
	for i := range 3 {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			b.Fatal(err)
		}
		cfg := DefaultConfig()
		cfg.NodeID = fmt.Sprint("n", i)
		cfg.Dir = b.TempDir()
		cfg.FSM = &countingFSM{}
		cfg.Transport = tcpLayer{ln}
		c, err := Open(cfg)
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { _ = c.Close() })
		all = append(all, c)
		first = append(first, Server{cfg.NodeID, ln.Addr().String()})
	}
	for _, c := range all {
		if err := c.Bootstrap(first); err != nil {
			b.Fatal(err)
		}
	}
	leads := func(c *Consensus) bool { return c.IsLeader() && c.VerifyLeader(b.Context()) == nil }
	at := -1
	waitfor.Until(b, "a leader is elected", func() bool {
		at = slices.IndexFunc(all, leads)
		return at >= 0
	})
	return all[at], all
}

// BenchmarkPropose proposes 1 KB commands from varying numbers of goroutines. Set TMPDIR to choose the disk.
func BenchmarkPropose(b *testing.B) {
	for _, proposers := range []int{1, 64, 256} {
		b.Run(fmt.Sprint(proposers), func(b *testing.B) { benchPropose(b, proposers, 1024) })
	}
}

func benchPropose(b *testing.B, proposers, size int) {
	l, _ := benchCluster(b)
	var mu sync.Mutex
	var took []time.Duration
	var wg sync.WaitGroup
	var left atomic.Int64
	b.ReportAllocs()
	b.ResetTimer()
	left.Store(int64(b.N))
	start := time.Now()
	for range proposers {
		wg.Go(func() {
			var local []time.Duration
			for left.Add(-1) >= 0 {
				started := time.Now()
				if _, err := l.Propose(context.Background(), make([]byte, size)); err != nil {
					b.Error(err)
					return
				}
				local = append(local, time.Since(started))
			}
			mu.Lock()
			defer mu.Unlock()
			took = append(took, local...)
		})
	}
	wg.Wait()
	b.StopTimer()
	slices.Sort(took)
	b.ReportMetric(float64(b.N)/time.Since(start).Seconds(), "proposals/s")
	b.ReportMetric(float64(took[len(took)/2].Microseconds()), "p50-µs")
	b.ReportMetric(float64(took[len(took)*99/100].Microseconds()), "p99-µs")
}

// BenchmarkFollowerLag measures the time from the leader's response until all followers have applied the entry.
func BenchmarkFollowerLag(b *testing.B) {
	l, all := benchCluster(b)
	var late time.Duration
	for b.Loop() {
		r, err := l.Propose(b.Context(), []byte("x"))
		if err != nil {
			b.Fatal(err)
		}
		start := time.Now()
		for _, c := range all {
			if err := c.WaitApplied(b.Context(), r.Index); err != nil {
				b.Fatal(err)
			}
		}
		late += time.Since(start)
	}
	b.ReportMetric(float64(late.Microseconds())/float64(b.N), "µs-late")
}
