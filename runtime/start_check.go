package runtime

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/jobspecs/templates"
	"github.com/drover-io/drover/runtime/netguard"
	"github.com/drover-io/drover/state"
)

const (
	// pulledFor is how long an image that was pulled ahead of a start counts as current.
	pulledFor = 5 * time.Minute
	// restartRecheck is how often a task that could not have started again is checked.
	restartRecheck = 30 * time.Second
)

// ErrCannotRestart means that a task was left running, because it could not have started again.
var ErrCannotRestart = errors.New("not restarted")

// checkStart does the part of a task's next start that affects no running task: it renders the templates in memory,
// builds the environment and pulls the image.
func (a *alloc) checkStart(ctx context.Context, name string) error {
	t := newTask(ctx, a, name, a.r.drivers[CanonicalDriver(a.record().task(name).Driver)])
	defer t.cancel(nil)

	if err := t.checkInputs(ctx); err != nil {
		return fmt.Errorf("task %q: %w", name, withoutErrorClass(a.redact(err)))
	}
	return nil
}

func (t *task) checkInputs(ctx context.Context) error {
	r, err := t.renderer()
	if err != nil {
		return err
	}
	t.variables.useLatest(r.rec)

	var texts map[int][]byte
	complete := true
	if t.a.preparation == nil {
		texts = r.renderForRestart(ctx)
	} else if texts, complete, err = r.renderForPlaceholder(ctx); err != nil {
		return err
	}

	spec, err := r.specWith(texts)
	unresolved := err != nil || strings.Contains(fmt.Sprint(spec.Config["image"], spec.Config["auth"]), "${")
	if unresolved && !complete {
		return nil // only the start can tell
	}
	if err != nil {
		return err
	}
	return t.pullAhead(imageshare.WithReplacement(ctx), spec)
}

// renderForRestart renders the environment files of a running task. It omits those that fail, because the task would
// start with the existing file.
func (r *renderer) renderForRestart(ctx context.Context) map[int][]byte {
	ctx, cancel := context.WithTimeout(ctx, fallbackAfter)
	defer cancel()

	texts := map[int][]byte{}
	for i, tpl := range r.task.Templates {
		if !tpl.Envvars || tpl.Once {
			continue
		}
		if out, err := r.render(ctx, i); err == nil {
			texts[i] = out.Text
		}
	}
	return texts
}

// renderForPlaceholder renders all templates but those that need the files or services of the real allocation. complete
// is false if the environment depends on one of those, or on devices.
func (r *renderer) renderForPlaceholder(ctx context.Context) (texts map[int][]byte, complete bool, err error) {
	texts, complete = map[int][]byte{}, len(r.task.Resources.Devices) == 0
	followsMain := r.task.Hook() == state.HookPoststart || r.task.Hook() == state.HookPoststop
	for i, tpl := range r.task.Templates {
		out, err := r.render(ctx, i)
		missing := errors.Is(err, templates.ErrMissing)
		needsAlloc := tpl.SourcePath != "" || out.readsFiles || out.readsServices
		switch {
		case err == nil:
			texts[i] = out.Text
		case needsAlloc && !missing && !out.refused, missing && followsMain: // a main task may write the variable
			complete = complete && !tpl.Envvars
		default:
			return nil, false, err
		}
	}
	return texts, complete, nil
}

// specWith returns the specification that the task would have if its templates had rendered these texts.
func (r *renderer) specWith(texts map[int][]byte) (TaskSpec, error) {
	all := map[int][]byte{}
	maps.Copy(all, texts)
	maps.Copy(all, r.a.withheldTexts(r.task.Name))
	return r.buildSpec(all)
}

// buildSpec builds the specification from the given texts, and from the files of the other templates.
func (r *renderer) buildSpec(texts map[int][]byte) (TaskSpec, error) {
	in := r.in
	in.texts, in.spec.Volumes = texts, slices.Clone(in.spec.Volumes)
	if err := in.readTemplates(r.a.dir); err != nil {
		return TaskSpec{}, err
	}
	return in.buildSpec()
}

// pullAhead pulls a task's image, so that its next start does not depend on the registry.
func (t *task) pullAhead(ctx context.Context, spec TaskSpec) (err error) {
	if t.driver == nil {
		return nil
	}
	puller, pulls := t.driver.driver.(ImagePuller)
	if !pulls {
		return nil
	}

	rec := t.a.record()
	if rec.group().Shares(rec.task(t.name)) {
		spec.NetNS = os.DevNull // to validate the config, drivers need to know only that there will be one
	}
	owner := t.networkOwner()
	ctx, err = owner.confineDownloads(ctx, t.name)
	if err != nil {
		return err
	}

	if p := t.a.preparation; p != nil {
		ctx = imageshare.WithStart(ctx, rec.Alloc)
		watch := t.a.watchDownload(ctx, puller, spec, func(r downloadReport) { p.reportDownload(t.name, r) })
		defer func() { watch.stop(err) }()
	}
	name, err := t.a.ensureImage(ctx, puller, spec)
	if errors.Is(err, netguard.ErrInternal) && owner.preparation != nil && rec.group().HasAddress() {
		return nil // only the allocation's own network can show whether it may use this registry
	}
	if err == nil {
		t.a.r.rememberPull(t.pullKey(spec), name)
	}
	return err
}

// networkOwner returns the allocation whose network decides what the task may download. A placeholder has no network,
// so it uses that of the allocation that it replaces, if that is on this node.
func (t *task) networkOwner() *alloc {
	own := t.a.record()
	old, err := t.a.r.alloc(own.Alloc.PreviousAllocation)
	if err != nil || t.a.preparation == nil || !own.confined() {
		return t.a
	}

	if rec := old.record(); rec == nil || !rec.confined() || rec.Alloc.Slot == 0 || rec.task(t.name) == nil {
		return t.a
	}
	return old
}

// pullKey identifies the starts that may use an image that was pulled ahead.
type pullKey struct {
	tenant, alloc, task, image string
	version                    uint64
}

type pulledImage struct {
	name  string // as the driver knows it
	until time.Time
}

func (t *task) pullKey(spec TaskSpec) pullKey {
	row := t.a.record().Alloc
	return pullKey{spec.ImageUser.Tenant, row.Name, t.name, fmt.Sprint(spec.Config["image"]), row.JobVersion}
}

func (r *Runner) rememberPull(key pullKey, name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.pulled, func(_ pullKey, p pulledImage) bool { return time.Now().After(p.until) })
	r.pulled[key] = pulledImage{name, time.Now().Add(pulledFor)}
}

// wasPulledAhead reports whether pullAhead has recently provided the image.
func (t *task) wasPulledAhead(spec TaskSpec) bool {
	t.a.r.mu.Lock()
	defer t.a.r.mu.Unlock()
	return time.Now().Before(t.a.r.pulled[t.pullKey(spec)].until)
}

// usePulledImage is like wasPulledAhead, but assigns the image to the starting task. A later start pulls again.
func (t *task) usePulledImage(spec TaskSpec) bool {
	r, key := t.a.r, t.pullKey(spec)
	r.mu.Lock()
	defer r.mu.Unlock()

	image := r.pulled[key]
	delete(r.pulled, key)
	if !time.Now().Before(image.until) {
		return false
	}
	t.a.images[t.name] = image.name
	return true
}

// checkRestart returns ErrCannotRestart if one of the running tasks could not start again.
func (a *alloc) checkRestart(ctx context.Context, tasks []*task) error {
	for _, t := range tasks {
		if tr := t.record(); tr.Phase != phaseRunning || tr.Restart != "" {
			continue
		}

		err := a.checkStart(ctx, t.name)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			a.saveBestEffort(t.change(func(tr *taskRecord) { tr.RestartError = err.Error() }))
			return fmt.Errorf("%w, because it could not start again: %v", ErrCannotRestart, err)
		}
	}
	return nil
}

// awaitRestartable waits until the task could start again, or until a deadline. It fails only if ctx is canceled.
func (t *task) awaitRestartable(ctx context.Context, deadline time.Time) error {
	limited, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()

	for limited.Err() == nil && t.a.checkRestart(limited, []*task{t}) != nil {
		_ = pause.For(limited, restartRecheck) // the loop tests the context
	}
	return ctx.Err()
}

// watchRestartError clears the error of a refused restart once the task could start again.
func (t *task) watchRestartError(ctx context.Context) {
	for ctx.Err() == nil {
		changed := t.a.recordChanged.wait()
		if t.record().RestartError == "" {
			select {
			case <-changed:
			case <-ctx.Done():
			}
		} else if pause.For(ctx, restartRecheck) == nil && t.a.checkStart(ctx, t.name) == nil {
			t.a.saveBestEffort(t.change(func(tr *taskRecord) { tr.RestartError = "" }))
		}
	}
}

// checkChange returns an error if a changed template would restart the task with an image that cannot be pulled.
func (r *renderer) checkChange(ctx context.Context, i int, text []byte, others map[int][]byte) error {
	if r.task.Templates[i].ChangeMode != state.ChangeRestart {
		return nil
	}

	texts := map[int][]byte{i: text}
	maps.Copy(texts, others)
	spec, err := r.specWith(texts)
	if err != nil {
		return nil // render has checked the new contents, so the task has damaged a file that its start replaces
	}
	if r.t.wasPulledAhead(spec) {
		return nil
	}
	return r.a.redact(r.t.pullAhead(ctx, spec))
}
