package server

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/drover-io/drover/internal/sizeof"
	"github.com/drover-io/drover/sched"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

// recountInterval is how long a count of a namespace's job memory is used.
const recountInterval = 30 * time.Second

// launcher starts periodic jobs while their namespace has memory for the runs.
type launcher struct {
	calendar sched.Calendar
	share    int                 // bytes for the stored jobs of a namespace
	counts   map[string]*runRoom // by namespace
}

// runRoom is the memory that a namespace has left for runs.
type runRoom struct {
	bytes   int
	expires int64 // cluster time
	refused bool  // since the last report
}

// launches is like sched.Calendar.Launches.
func (l *launcher) launches(snap *state.Snapshot, now, date int64) (cmds []state.Command, wake int64) {
	maps.DeleteFunc(l.counts, func(_ string, r *runRoom) bool { return now >= r.expires })
	isFull := func(namespace string) bool { return l.isFull(snap, namespace, now) }
	cmds, wake = l.calendar.LaunchesExcept(snap, now, date, isFull)

	for _, cmd := range cmds {
		batch, _ := cmd.(state.LaunchJobs)
		for _, launch := range batch.Launches {
			if room := l.counts[launch.Namespace]; room != nil {
				room.bytes -= sizeof.Value(snap.Job(launch.Namespace, launch.JobID))
			}
		}
	}
	return cmds, wake
}

func (l *launcher) isFull(snap *state.Snapshot, namespace string, now int64) bool {
	if !snap.HasShares(namespace) {
		return false
	}
	if l.counts == nil {
		l.counts = map[string]*runRoom{}
	}

	room := l.counts[namespace]
	if room == nil {
		allowed := l.share + l.share/4 // more than for new jobs, and less than for updates
		room = &runRoom{bytes: allowed - snap.JobBytes(namespace), expires: now + int64(recountInterval)}
		l.counts[namespace] = room
	}
	room.refused = room.bytes <= 0
	return room.refused
}

// report raises a condition for each namespace whose launches wait.
func (l *launcher) report(ctx context.Context) {
	for namespace, room := range l.counts {
		if room.refused {
			room.refused = false
			condition.Observe(ctx, state.ConditionRequestsLimited, namespace, fmt.Errorf("the periodic jobs of "+
				"namespace %s are not launched, because its jobs and runs exceed its share of %d MiB of a server's "+
				"memory; purge some, or lower keep_for", namespace, l.share>>20))
		}
	}
}
