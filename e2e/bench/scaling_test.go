package main

import (
	"errors"
	"testing"
	"time"

	"github.com/drover-io/drover/e2e/caller"
)

func TestSlowUntil(t *testing.T) {
	start := time.Unix(1000, 0)
	for _, tt := range []struct {
		name         string
		slow, failed map[int]int // of 100 requests, by second
		want         time.Duration
	}{
		{"normal", nil, nil, 0},
		{"5% may be slow", map[int]int{3: 5}, nil, 0},
		{"recovery", map[int]int{0: 100, 1: 100, 2: 6, 3: 5}, nil, 3 * time.Second},
		{"relapse", map[int]int{0: 100, 7: 50}, nil, 8 * time.Second},
		{"fast failures", nil, map[int]int{4: 6}, 5 * time.Second},
	} {
		var results []caller.Result
		for i := range 1000 {
			r := caller.Result{Sent: start.Add(time.Duration(i) * 10 * time.Millisecond), Latency: normalLatency}
			if i%100 < tt.slow[i/100] {
				r.Latency = 3 * time.Second
			}
			if i%100 < tt.failed[i/100] {
				r.Err = errors.New("502 Bad Gateway")
			}
			results = append(results, r)
		}
		if got := slowUntil(start, results); got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}

func TestCollectionCPUExcludesOtherWork(t *testing.T) {
	const period, burst = 203, 3 // in readings
	var readings []cpuReading
	var cpu time.Duration
	for i := 150; i <= 4*period; i++ {
		cpu += 400 * time.Microsecond
		if i%collectionWindow == 7 { // work that recurs every second
			cpu += 2 * time.Millisecond
		}
		if i == 300 { // a garbage collection
			cpu += 80 * time.Millisecond
		}
		if (i+burst-1)%period < burst {
			cpu += 5 * time.Millisecond
		}
		readings = append(readings, cpuReading{cpu: cpu, wrote: i%period == 0})
	}
	if got, want := collectionCPU(readings), 15*time.Millisecond; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestSlowRecoveryIsNotWrong(t *testing.T) {
	start := time.Now()
	end := start.Add(stepLength - time.Second)
	for name, c := range map[string]struct {
		request      caller.Result
		valid, holds bool
	}{
		"recovers":         {caller.Result{Sent: start, Latency: time.Minute}, true, true},
		"stays slow":       {caller.Result{Sent: end, Latency: time.Minute}, true, false},
		"keeps failing":    {caller.Result{Sent: end, Err: errors.New("502 Bad Gateway")}, false, false},
		"never overloaded": {caller.Result{Sent: start}, false, false},
	} {
		r := &result{direction: atMost, target: 15}
		recordStep(r, start, []caller.Result{c.request})
		if r.valid() != c.valid || r.meetsTarget() != c.holds {
			t.Errorf("%s: %v s, %s", name, r.value(), r.verdict())
		}
	}
}
