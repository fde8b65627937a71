package server

import (
	"context"
	"fmt"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// hashCompareInterval is how often a server compares its state hashes with those of the other servers.
const hashCompareInterval = 20 * time.Second

// compareStateHashes periodically compares this server's state with that of the other voters at the same index. A
// server that differs from a quorum logs the affected tables and exits. Without a quorum no server exits, and the
// divergence raises a condition.
func (s *Server) compareStateHashes(ctx context.Context) error {
	for {
		if err := pause.For(ctx, hashCompareInterval); err != nil {
			return err
		}
		own := s.fsm.Readings()
		if len(own) == 0 {
			continue
		}
		others := map[string][]api.HashReading{}
		for id, addr := range s.voters() {
			if id == s.cfg.NodeID {
				continue
			}
			reqCtx, cancel := context.WithTimeout(ctx, 2*time.Second)
			resp, err := s.peers.Server(addr).Progress(reqCtx)
			cancel()
			if err == nil {
				others[id] = resp.Readings
			}
		}
		s.handleDivergence(compareHashes(s.cfg.NodeID, own, others, len(s.voters())))
	}
}

// handleDivergence logs any differences and exits if this server differs from a quorum.
func (s *Server) handleDivergence(v hashComparison) {
	if v.Index == 0 {
		return
	}
	if len(v.Differs) == 0 {
		s.conditions.Observe(state.ConditionStateDiverged, "", nil)
		return
	}

	if !v.Majority { // otherwise the server that differs exits, and is reported as unreachable
		s.conditions.Observe(state.ConditionStateDiverged, "",
			fmt.Errorf("at index %d, these tables differ, by server ID: %v", v.Index, v.Differs))
	}
	for id, tables := range v.Differs {
		s.log.Error("a server's state differs from that of the other servers", "server", id, "index", v.Index, "tables",
			fmt.Sprint(tables), "majority", v.Majority)
	}
	s.counters.divergence.Inc()
	if tables, own := v.Differs[s.cfg.NodeID]; own && v.Majority {
		s.log.Error("this server's state differs from the majority; exiting: move raft/ out of its data "+
			"directory and restart it",
			"tables", fmt.Sprint(tables))
		s.cfg.Exit(1)
	}
}

// hashComparison is the result of comparing the servers' state hashes.
type hashComparison struct {
	Index    uint64 // index of the compared sample; 0 if the servers have none in common
	Majority bool   // a majority of the voters agrees
	Differs  map[string][]state.Table
}

// compareHashes compares the sample that the most servers share with this one. It reports the servers that differ from
// the most common hashes, preferring this server's in a tie.
func compareHashes(self string, own []api.HashReading, others map[string][]api.HashReading, voters int) hashComparison {
	index, all := widestSample(self, own, others)
	if len(all) < 2 {
		return hashComparison{}
	}

	best, agree := mostCommon(self, all)
	v := hashComparison{Index: index, Majority: agree > voters/2, Differs: map[string][]state.Table{}}
	for id := range all {
		if tables := all[id].Diff(all[best]); len(tables) > 0 {
			v.Differs[id] = tables
		}
	}
	return v
}

// widestSample returns the newest of this server's samples that the most servers have, with their hashes by server ID.
// A server that has just started or lags far behind has none of them, and must not suspend the check for the others.
func widestSample(self string, own []api.HashReading, others map[string][]api.HashReading,
) (index uint64, hashes map[string]state.Hashes) {
	for _, sample := range own {
		all := map[string]state.Hashes{self: sample.Hashes}
		for id, readings := range others {
			for _, r := range readings {
				if r.Index == sample.Index {
					all[id] = r.Hashes
				}
			}
		}

		if len(all) >= len(hashes) {
			index, hashes = sample.Index, all
		}
	}
	return index, hashes
}

// mostCommon returns a server with the most common hashes and the number of servers that share them. Ties favor self.
func mostCommon(self string, all map[string]state.Hashes) (best string, agree int) {
	for id, h := range all {
		n := 0
		for _, other := range all {
			if len(h.Diff(other)) == 0 {
				n++
			}
		}
		if n > agree || (n == agree && id == self) {
			best, agree = id, n
		}
	}
	return best, agree
}
