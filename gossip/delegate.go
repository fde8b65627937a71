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

// delegate receives memberlist's callbacks with data from other members. It recovers from panics, which would crash the
// agent; the message is then dropped or the member rejected.
type delegate struct {
	*eventFilter
	panics *panics.Recorder
}

// NotifyJoin implements memberlist.EventDelegate.
func (d delegate) NotifyJoin(n *memberlist.Node) {
	defer d.panics.Recover(panicHandler)
	d.eventFilter.NotifyJoin(n)
}

// NotifyUpdate implements memberlist.EventDelegate.
func (d delegate) NotifyUpdate(n *memberlist.Node) {
	defer d.panics.Recover(panicHandler)
	d.eventFilter.NotifyUpdate(n)
}

// NotifyLeave implements memberlist.EventDelegate.
func (d delegate) NotifyLeave(n *memberlist.Node) {
	defer d.panics.Recover(panicHandler)
	d.eventFilter.NotifyLeave(n)
}

// NotifyAlive implements memberlist.AliveDelegate.
func (d delegate) NotifyAlive(n *memberlist.Node) error {
	return d.panics.Do(panicHandler, func() error { return d.eventFilter.NotifyAlive(n) })
}

// NotifyMerge implements memberlist.MergeDelegate.
func (d delegate) NotifyMerge(peers []*memberlist.Node) error {
	return d.panics.Do(panicHandler, func() error { return d.eventFilter.NotifyMerge(peers) })
}

// NotifyConflict implements memberlist.ConflictDelegate.
func (d delegate) NotifyConflict(existing, other *memberlist.Node) {
	defer d.panics.Recover(panicHandler)
	d.eventFilter.NotifyConflict(existing, other)
}

// NotifyMsg implements memberlist.Delegate.
func (d delegate) NotifyMsg(b []byte) {
	defer d.panics.Recover(panicHandler)
	d.eventFilter.NotifyMsg(b)
}

// MergeRemoteState implements memberlist.Delegate.
func (d delegate) MergeRemoteState(b []byte, join bool) {
	defer d.panics.Recover(panicHandler)
	d.eventFilter.MergeRemoteState(b, join)
}

// memberlistLog forwards memberlist's log entries to hclog. Warnings and errors are rate-limited, because memberlist
// logs one for every packet or connection that it cannot decode, regardless of the sender.
type memberlistLog struct {
	log              hclog.Logger
	warnings, errors limit.Log
}

// Write logs one entry.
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
