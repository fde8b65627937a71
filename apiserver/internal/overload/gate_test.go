package overload

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drover-io/drover/internal/testing/simtime"
)

func enter(t *testing.T, g *Gate, c Class, sender string) (leave func()) {
	leave, err := g.Enter(t.Context(), c, sender, time.Hour)
	if err != nil {
		t.Error(err)
		return func() {}
	}
	return leave
}

func TestSendersTakeTurns(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		g := NewGate(1, 1, 1)
		leave := enter(t, g, Writes, "a")

		var order string
		var wg sync.WaitGroup
		for sender := range strings.SplitSeq("aaaabbc", "") {
			wg.Go(func() {
				defer enter(t, g, Writes, sender)()
				order += sender
			})
			synctest.Wait()
		}
		leave()
		wg.Wait()

		if want := "abcabaa"; order != want {
			t.Errorf("got %s, want %s", order, want)
		}
	})
}

func TestSlowRequestsDelayOnlyTheirSender(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		g := NewGate(1, 1, 1)
		wantTimeout := func(sender string, wait time.Duration) {
			if _, err := g.Enter(t.Context(), Lists, sender, wait); !errors.Is(err, ErrTimeout) {
				t.Errorf("%s: got %v, want %v", sender, err, ErrTimeout)
			}
		}

		var wg sync.WaitGroup
		start, leaveA := time.Now(), enter(t, g, Lists, "a")
		wg.Go(func() { wantTimeout("a", time.Minute) })
		synctest.Wait()
		for range 3 {
			enter(t, g, Lists, "b")()
		}
		if got := time.Since(start); got != slowAfter {
			t.Errorf("b waited for %s, want %s", got, slowAfter)
		}
		wg.Wait()

		leaveB := enter(t, g, Lists, "b")
		wantTimeout("c", time.Minute) // the class has doubled
		leaveA()
		leaveB()

		defer enter(t, g, Lists, "a")()
		wantTimeout("b", slowAfter/2) // the added slot is gone
	})
}

func TestOnlyALastingQueueIsFull(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		g := NewGate(1, 1, 1)
		leave := enter(t, g, Lists, "a")
		var wg sync.WaitGroup
		for range maxQueued {
			wg.Go(func() {
				if _, err := g.Enter(t.Context(), Lists, "a", 3*burstPeriod); !errors.Is(err, ErrTimeout) {
					t.Errorf("got %v, want %v", err, ErrTimeout)
				}
			})
		}

		synctest.Wait()
		if g.Full(Lists, "a") {
			t.Error("a burst is rejected")
		}
		time.Sleep(2 * burstPeriod)
		if !g.Full(Lists, "a") || g.Full(Lists, "b") || g.Full(Writes, "a") {
			t.Error("exactly the lists of a must be rejected")
		}

		wg.Wait()
		if g.Full(Lists, "a") {
			t.Error("abandoned requests remain in the queue")
		}
		leave()
		enter(t, g, Lists, "a")()
	})
}

func TestLowerClassesYield(t *testing.T) {
	for _, c := range []struct{ clients, want [classes]int }{
		{clients: [classes]int{1, 1, 3}, want: [classes]int{100, 100, 100}},
		{clients: [classes]int{1, 3, 3}, want: [classes]int{100, 100, 25}},
		{clients: [classes]int{3, 1, 1}, want: [classes]int{100, 25, 25}},
	} {
		simtime.Test(t, func(t *testing.T) {
			g := NewGate(1, 1, 1)
			ctx, cancel := context.WithTimeout(t.Context(), 995*time.Millisecond)
			defer cancel()

			var served [classes]atomic.Int64
			var wg sync.WaitGroup
			for class := range classes {
				for range c.clients[class] {
					wg.Go(func() {
						for ctx.Err() == nil {
							if leave, err := g.Enter(ctx, class, "a", time.Hour); err == nil {
								served[class].Add(1)
								time.Sleep(10 * time.Millisecond)
								leave()
							}
						}
					})
				}
			}
			wg.Wait()

			for class, want := range c.want {
				if got := served[class].Load(); int(got) != want {
					t.Errorf("clients %v: served %d requests of class %d, want %d", c.clients, got, class, want)
				}
			}
		})
	}
}

func TestConnectionsWaitLongerWhileRequestsAreQueued(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		const interval, wait = 30 * time.Millisecond, time.Second
		g := NewGate(1, 1, 1)
		g.handshakes = make(chan struct{}, 1)
		connect := func(n int, want time.Duration) {
			time.Sleep(wait)
			synctest.Wait()
			start := time.Now()
			var wg sync.WaitGroup
			for range n {
				wg.Go(func() { g.AdmitConnection(t.Context(), "a", interval, wait) })
			}
			wg.Wait()
			if got := time.Since(start); got != want {
				t.Errorf("%d connections took %s, want %s", n, got, want)
			}
		}

		defer enter(t, g, Lists, "a")()
		connect(unpacedBurst+100, 99*handshakeTime)
		g.unpaced.SetBurst(0)

		go func() { enter(t, g, Lists, "a")() }()
		synctest.Wait()
		connect(11, 10*interval)
		connect(34+21, wait+10*interval) // 34 have their turn within wait
		connect(3*34+100, 2*wait+99*handshakeTime)
	})
}
