package liveness

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/simtime"
)

func TestLeasePeriod(t *testing.T) {
	for _, tc := range []struct {
		nodes int
		want  time.Duration
	}{
		{0, time.Second}, {1, time.Second}, {500, time.Second}, {1000, 2 * time.Second}, {5000, 10 * time.Second},
		{10000, 20 * time.Second},
	} {
		got := LeasePeriod(tc.nodes)
		if got != tc.want {
			t.Errorf("lease period of %d nodes: got %s, want %s", tc.nodes, got, tc.want)
		}
		if perSecond := float64(tc.nodes) / got.Seconds(); perSecond > maxRenewalsPerSecond {
			t.Errorf("%d nodes renew %.0f times a second", tc.nodes, perSecond)
		}
	}
}

func TestLeases(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		l := NewLeases(time.Now())
		time.Sleep(2 * time.Second)
		check := func(name string, want time.Duration) {
			t.Helper()
			if got := l.Age("a", time.Now()); got != want {
				t.Errorf("%s: age %s, want %s", name, got, want)
			}
		}
		check("never renewed", 2*time.Second)
		l.Renew("a", 1, time.Now().Add(-5*time.Second))
		check("renewed before the term", 2*time.Second)
		l.Renew("a", 2, time.Now().Add(-time.Second))
		check("relayed", time.Second)
		l.Renew("a", 1, time.Now())
		check("an earlier boot", time.Second)
		l.Renew("a", 2, time.Now().Add(-2*time.Second))
		check("an out-of-order renewal", time.Second)
		l.Forget(func(string) bool { return false })
		check("forgotten", 2*time.Second)
	})
}

func TestRelay(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		r := NewRelay()
		ctx, cancel := context.WithCancel(t.Context())
		got := make(chan []api.LeaseRenewal, 10)
		var wg sync.WaitGroup
		wg.Go(func() {
			r.Run(ctx, func(_ context.Context, batch []api.LeaseRenewal) error {
				got <- batch
				return errors.New("no leader")
			})
		})
		time.Sleep(50 * time.Millisecond)
		r.Add("a", 1, time.Now())
		r.Add("a", 2, time.Now())
		time.Sleep(time.Second)
		cancel()
		wg.Wait()
		if len(got) != 1 {
			t.Fatalf("got %d batches, want 1: failed batches are dropped and empty ones are not sent",
				len(got))
		}
		want := api.LeaseRenewal{NodeID: "a", Boot: 2, Age: relayInterval - 50*time.Millisecond}
		if batch := <-got; len(batch) != 1 || batch[0] != want {
			t.Errorf("forwarded %+v, want %+v", batch, want)
		}
	})
}

func TestIdleRelayForwardsAtOnce(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		r, ages := NewRelay(), make(chan time.Duration, 2)
		go r.Run(t.Context(), func(_ context.Context, batch []api.LeaseRenewal) error {
			ages <- batch[0].Age
			return nil
		})

		time.Sleep(1234 * time.Millisecond)
		for _, want := range []time.Duration{0, relayInterval} {
			r.Add("a", 1, time.Now())
			if got := <-ages; got != want {
				t.Errorf("a renewal waited for %s, want %s", got, want)
			}
		}
	})
}
