package server

import (
	"context"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/upgrade"
)

// versionCheckInterval is how often a server compares the versions of the agents.
const versionCheckInterval = time.Minute

// watchVersions maintains mixedFor until ctx is canceled. Every server does, so an election does not reset it.
func (s *Server) watchVersions(ctx context.Context) error {
	for pause.For(ctx, versionCheckInterval) == nil {
		if s.versionMix(s.store.Snapshot()) == nil {
			s.mixedFor.Store(0)
		} else {
			s.mixedFor.Add(int64(versionCheckInterval))
		}
	}
	return ctx.Err()
}

func (s *Server) versionMix(snap *state.Snapshot) []upgrade.VersionGroup {
	servers := map[string]upgrade.VersionedAgent{}
	for _, m := range s.members.AliveServers() {
		servers[m.ID] = upgrade.VersionedAgent{Name: m.Name, Version: m.Version}
	}
	return upgrade.FindMix(snap, servers)
}

// versionWarnings returns a warning if the agents have run different versions for a long time.
func (s *Server) versionWarnings(snap *state.Snapshot) []state.Problem {
	if time.Duration(s.mixedFor.Load()) < upgrade.MixGrace {
		return nil
	}
	if mix := s.versionMix(snap); mix != nil {
		return []state.Problem{upgrade.MixWarning(mix)}
	}
	return nil
}
