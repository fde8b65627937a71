package main

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

// maxSuggestions limits the number of commands that one replacement may take.
const maxSuggestions = 4

// suggestion matches a command at the end of a line that `drover health` prints.
var suggestion = regexp.MustCompile(`(?m)^  .*: drover (.*)$`)

func replaceDrills() []drill {
	return []drill{{
		name: "server-replaced", driver: testbed.DriverExec, servers: 3, clients: 1, lane: 3, once: true,
		runTime: 2 * time.Minute, counts: []string{countOrphans, countDoubled}, limit: 3 * time.Minute,
		prepare: startSpreadJob,
		run:     replaceServers,
	}}
}

// replaceServers replaces the leader with a machine at the same address, and then another server with a machine at a
// new address. After each replacement, the cluster must survive the loss of another server. It returns the longer time
// from a crash until `drover health` reports no problem.
func replaceServers(ctx context.Context, r *rig, _ int) (longest time.Duration, err error) {
	servers := r.bed.Nodes[:r.drill.servers]
	if _, err := r.transferLeadership(ctx, servers[0]); err != nil {
		return 0, err
	}
	for i, victim := range servers[:2] {
		start := time.Now()
		if err := victim.Crash(); err != nil {
			return 0, err
		}
		if err := r.followHealth(ctx, servers[2], victim, i == 1); err != nil {
			return 0, fmt.Errorf("replace %s: %w", victim.Name, err)
		}
		longest = max(longest, time.Since(start))
		votersErr := testbed.CheckVoters(ctx, victim.API, len(servers))
		if err := errors.Join(votersErr, r.waitStable(ctx, observationPeriod)); err != nil {
			return 0, fmt.Errorf("after replacing %s: %w", victim.Name, err)
		}
		if err := r.checkSurvivesLoss(ctx, servers[2], victim); err != nil {
			return 0, fmt.Errorf("after replacing %s, lose %s: %w", victim.Name, servers[2].Name, err)
		}
	}
	return longest, nil
}

// followHealth runs the commands that `drover health` suggests for the servers, until it exits with 0 and suggests
// nothing.
func (r *rig) followHealth(ctx context.Context, via, dead *testbed.Node, newAddress bool) error {
	for range maxSuggestions {
		command, err := nextSuggestion(ctx, via)
		if err != nil {
			return err
		}
		r.progress("health suggests: drover %s", command)
		out, err := via.Drover(ctx, strings.Fields(command)...)
		if err != nil {
			return fmt.Errorf("drover %s: %w: %s", command, err, out)
		}
		if _, line, invited := strings.Cut(out, "drover join "); invited {
			line, _, _ = strings.Cut(line, "\n")
			if err := dead.Reinstall(newAddress, strings.Fields(line)...); err != nil {
				return err
			}
			return waitHealthy(ctx, via)
		}
	}
	return fmt.Errorf("no join command was printed after %d commands", maxSuggestions)
}

// nextSuggestion waits for a suggested command about the servers. Suggestions about jobs only display details.
func nextSuggestion(ctx context.Context, via *testbed.Node) (command string, err error) {
	_, err = waitfor.Poll(ctx, time.Minute, 250*time.Millisecond, func(ctx context.Context) error {
		out, _ := via.Drover(ctx, "health") // exits with 1 while there is a problem
		for _, block := range strings.Split(out, "\n\n") {
			found := suggestion.FindStringSubmatch(block)
			servers := strings.HasPrefix(block, "Server ") || strings.HasPrefix(block, "Warning: Servers")
			nodeOfServer := strings.HasPrefix(block, "Node ") && strings.Contains(block, "- Server ")
			if found != nil && (servers || nodeOfServer) {
				command = found[1]
				return nil
			}
		}
		return fmt.Errorf("health suggests nothing about servers:\n%s", out)
	})
	return command, err
}

// waitHealthy waits until `drover health` exits with 0 and does not warn about the servers.
func waitHealthy(ctx context.Context, via *testbed.Node) error {
	_, err := waitfor.Poll(ctx, 2*time.Minute, 250*time.Millisecond, func(ctx context.Context) error {
		if out, err := via.Drover(ctx, "health"); err != nil || strings.Contains(out, "Warning: Servers") {
			return errors.Join(fmt.Errorf("drover health:\n%s", out), err)
		}
		return nil
	})
	return err
}

// checkSurvivesLoss kills a server, so that the quorum depends on the new one, and reboots it once its allocations have
// been rescheduled.
func (r *rig) checkSurvivesLoss(ctx context.Context, victim, via *testbed.Node) error {
	if err := victim.Crash(); err != nil {
		return err
	}
	if _, err := waitfor.Poll(ctx, time.Minute, 100*time.Millisecond, func(ctx context.Context) error {
		_, err := via.API.PutVariable(ctx, "drill", map[string]string{"lost": victim.Name}, nil, api.WriteOptions{})
		return err
	}); err != nil {
		return fmt.Errorf("write: %w", err)
	}
	r.tally.acked++
	if err := r.waitStable(ctx, 0); err != nil {
		return err
	}
	if err := victim.PowerOn(); err != nil {
		return err
	}
	return waitHealthy(ctx, victim)
}
