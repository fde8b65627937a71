package main

import "testing"

func TestOneBadRunMakesFailoverWrong(t *testing.T) {
	good, failing := failoverTally{sent: 9, byVictim: 3}, failoverTally{sent: 9, byVictim: 3, failed: 1}
	for _, c := range []struct {
		name, suffix          string
		run                   failoverTally
		newValid, pooledValid bool
	}{
		{"no failure", "", good, true, true},
		{"a failure", "", failing, false, true},
		{"a failure of the baseline", "-old", failing, true, true},
		{"the node served nothing", "", failoverTally{sent: 9}, false, false},
	} {
		for _, client := range new(bench).newFailoverClients("worker", c.suffix) {
			for _, run := range []failoverTally{good, c.run, good} {
				client.record(run)
			}

			want := c.newValid
			if client.pooled {
				want = c.pooledValid
			}
			if got := client.failed.valid(); got != want {
				t.Errorf("%s: %s is valid: %t, want %t", c.name, client.failed.name, got, want)
			}
		}
	}
}

func TestInterruptedRequestIsWrongOnlyThroughIngress(t *testing.T) {
	for _, client := range new(bench).newFailoverClients("worker", "") {
		client.record(failoverTally{sent: 9, byVictim: 3, failed: 1, interrupted: 1})
		if got, want := client.failed.valid(), client.pooled || !client.viaIngress; got != want {
			t.Errorf("%s is valid: %t, want %t", client.failed.name, got, want)
		}
	}
}
