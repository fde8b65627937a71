package runtime

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/status/failfast"
)

// maxImageCheckTime limits the durations of a HEALTHCHECK like those of a probe.
const maxImageCheckTime = 30 * 24 * time.Hour

// ImageCheck is the HEALTHCHECK of an image. What the image does not set is zero.
type ImageCheck struct {
	Command                    []string
	Interval, Timeout          time.Duration
	StartPeriod, StartInterval time.Duration
	Retries                    int
}

// imageChecker is implemented by drivers whose images can define a health check.
type imageChecker interface {
	// ImageCheck returns the HEALTHCHECK of a running task's image.
	ImageCheck(ctx context.Context, id TaskID) (ImageCheck, error)
}

func (r *Runner) imageCheck(ctx context.Context, allocID, task string) (ImageCheck, error) {
	_, t, err := r.runningTask(allocID, task)
	if err != nil {
		return ImageCheck{}, err
	}

	if driver, ok := t.driver.driver.(imageChecker); ok {
		return driver.ImageCheck(ctx, t.id)
	}
	return ImageCheck{}, nil
}

// ImageHealthCommand returns the command of a probe with from_image.
func (r *Runner) ImageHealthCommand(ctx context.Context, allocID, task string) ([]string, error) {
	image, err := r.imageCheck(ctx, allocID, task)
	if err == nil && len(image.Command) == 0 {
		err = errors.New("the task's image defines none; give the health check a command")
	}
	return image.Command, err
}

// complete returns p with the image's start period and start interval if it has none, and with the inherited values.
func (i *ImageCheck) complete(p state.Probe, inherited []string) *state.Probe {
	take := func(to *time.Duration, d time.Duration, wanted bool) {
		if wanted && d > 0 {
			*to = min(max(d, time.Second), maxImageCheckTime)
		}
	}
	take(&p.Interval, i.Interval, slices.Contains(inherited, "interval"))
	take(&p.Timeout, i.Timeout, slices.Contains(inherited, "timeout"))
	take(&p.StartPeriod, i.StartPeriod, p.StartPeriod == 0)
	take(&p.StartInterval, i.StartInterval, p.StartInterval == 0)

	if p.Kind != state.ProbeStartup && slices.Contains(inherited, "retries") {
		p.FailureThreshold = cmp.Or(max(i.Retries, 0), p.FailureThreshold)
	}
	return &p
}

func isFromImage(c *state.GroupCheck) bool { return c.Probe != nil && c.Probe.FromImage }

// isOptional reports whether a check passes if its task's image has no HEALTHCHECK.
func (r *record) isOptional(c *state.GroupCheck) bool {
	return isFromImage(c) && taskconfig.HealthcheckOf(r.task(c.Task).Config).Optional
}

// readImage returns the HEALTHCHECK of a task's image. It returns nil after an error, which the probe then reports.
func (m *checkMonitor) readImage(ctx context.Context, task string, timeout time.Duration) *ImageCheck {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	image, err := m.a.r.imageCheck(ctx, m.a.id, task)
	if err != nil {
		return nil
	}
	return &image
}

// applyImage completes a probe with from_image, once for each run of its task.
func (m *checkMonitor) applyImage(c *activeCheck, image *ImageCheck) {
	rec, def := m.a.record(), *c.ServiceCheck
	c.imageRead, c.absent = true, len(image.Command) == 0 && rec.isOptional(&c.GroupCheck)
	c.Probe = image.complete(*c.Probe, taskconfig.HealthcheckOf(rec.task(c.Task).Config).Inherit)
	if c.absent {
		c.Probe.SuccessThreshold = 1
	}
	def.Interval, def.Timeout = c.Probe.Interval, c.Probe.Timeout
	c.ServiceCheck = &def

	c.tracker.Configure(c.ServiceCheck)
	c.tracker.SetProbe(c.Probe)
	c.probe = m.a.newProbe(rec, c.GroupCheck)
}

// cause returns the code for the check's status.
func (c *activeCheck) cause() cause.Code {
	if c.absent {
		return cause.CheckAbsent
	}
	return c.tracker.Cause()
}

// countedStatus returns pending for a failure of a starting task that Docker might not have seen yet: it waits a whole
// interval after the end of each attempt.
func (m *checkMonitor) countedStatus(c *activeCheck, r probeResult) string {
	starting := r.status == state.CheckCritical && !c.tracker.Decided()
	if !starting || !failfast.FollowsDocker(m.a.record().group(), &c.GroupCheck) {
		return r.status
	}

	if r.started.Sub(c.startedAt) < max(c.countedAge, c.Probe.StartPeriod)+c.Interval {
		return state.CheckPending
	}
	c.countedAge = time.Since(c.startedAt)
	return r.status
}

// awaitsImageCheck is like failfast.AwaitsImageCheck on the allocation's node.
func (m *checkMonitor) awaitsImageCheck(rec *record) bool {
	for _, c := range m.active {
		starting := !c.tracker.Decided() && c.last.status == state.CheckCritical
		if starting && failfast.ImageSetsDeadline(&c.GroupCheck, rec.Tasks[c.Task].State) {
			return true
		}
	}
	return false
}
