package consensus

import (
	"context"
	"slices"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// raftLogger lowers the level of the warnings that hashicorp/raft logs during every normal start.
type raftLogger struct{ hclog.Logger }

func (l raftLogger) Warn(event string, args ...any) {
	awaitsBootstrap := event == "no known peers, aborting election"
	hadNoLeader := event == "heartbeat timeout reached, starting election" &&
		slices.Contains(args, any(raft.ServerID("")))

	if awaitsBootstrap || hadNoLeader {
		l.Info(event, args...)
		return
	}
	l.Logger.Warn(event, args...)
}

// transportLogger drops the errors that the transport logs because this server has closed its connections.
type transportLogger struct {
	hclog.Logger
	closing context.Context
}

func (l transportLogger) Error(event string, args ...any) {
	if l.closing.Err() == nil {
		l.Logger.Error(event, args...)
	}
}
