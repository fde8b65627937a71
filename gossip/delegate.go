package gossip

import (
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/memberlist"

	"github.com/drover-io/drover/internal/limit"
	"github.com/drover-io/drover/internal/panics"
)

// panicHandler is the name under which panics are counted.
const panicHandler = "gossip"

// delegate is what memberlist calls with data from other members. It recovers from panics, which would end the agent:
// the message is then dropped, or the member refused.
type delegate struct {
	*session
	panics *panics.Recorder
}

// NotifyJoin implements memberlist.EventDelegate.
func (d delegate) NotifyJoin(n *memberlist.Node) {
	defer d.panics.Recover(panicHandler)
	d.session.NotifyJoin(n)
}

// NotifyUpdate implements memberlist.EventDelegate.
func (d delegate) NotifyUpdate(n *memberlist.Node) {
	defer d.panics.Recover(panicHandler)
	d.session.NotifyUpdate(n)
}

// NotifyLeave implements memberlist.EventDelegate.
func (d delegate) NotifyLeave(n *memberlist.Node) {
	defer d.panics.Recover(panicHandler)
	d.session.NotifyLeave(n)
}

// NotifyAlive implements memberlist.AliveDelegate.
func (d delegate) NotifyAlive(n *memberlist.Node) error {
	return d.panics.Do(panicHandler, func() error { return d.session.NotifyAlive(n) })
}

// NotifyMerge implements memberlist.MergeDelegate.
func (d delegate) NotifyMerge(peers []*memberlist.Node) error {
	return d.panics.Do(panicHandler, func() error { return d.session.NotifyMerge(peers) })
}

// NotifyConflict implements memberlist.ConflictDelegate.
func (d delegate) NotifyConflict(existing, other *memberlist.Node) {
	defer d.panics.Recover(panicHandler)
	d.session.NotifyConflict(existing, other)
}

// NotifyMsg implements memberlist.Delegate.
func (d delegate) NotifyMsg(b []byte) {
	defer d.panics.Recover(panicHandler)
	d.session.NotifyMsg(b)
}

// MergeRemoteState implements memberlist.Delegate.
func (d delegate) MergeRemoteState(b []byte, join bool) {
	defer d.panics.Recover(panicHandler)
	d.session.MergeRemoteState(b, join)
}

// memberlistLog passes memberlist's log entries on. Warnings and errors are rate-limited, because memberlist writes one
// for every packet and connection that it cannot read, whoever sent it.
type memberlistLog struct {
	log              hclog.Logger
	warnings, errors limit.Log
}

// Write takes one entry.
func (l *memberlistLog) Write(entry []byte) (int, error) {
	const maxEntry = 1024
	text := strings.TrimSpace(string(entry[:min(len(entry), maxEntry)]))
	switch level, msg, _ := strings.Cut(text, " "); level {
	case "[DEBUG]":
		l.log.Debug(msg)
	case "[INFO]":
		l.log.Info(msg)
	case "[WARN]":
		l.warnings.Write(l.log, hclog.Warn, msg)
	case "[ERR]", "[ERROR]":
		l.errors.Write(l.log, hclog.Error, msg)
	default:
		l.warnings.Write(l.log, hclog.Info, text)
	}
	return len(entry), nil
}
