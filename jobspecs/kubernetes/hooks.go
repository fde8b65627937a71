package kubernetes

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/jobspecs/internal/hclgen"
	"github.com/drover-io/drover/state"
)

const (
	helmHook, argoHook = "helm.sh/hook", "argocd.argoproj.io/hook"

	maxHooks = 20 // a job can have that many dependencies
)

// hook describes a Job that Helm would run before it installs or upgrades the other workloads.
type hook struct {
	events  []string
	weight  int
	release string // changes when the hook has to run again
}

// readHook sets w.hook, or refuses a hook that does not convert.
func (c *converter) readHook(w *workload) {
	refuse := func(key, problem string) {
		c.fail(w.meta.field("annotations", key), problem, "run it as an ordinary job with --skip "+key+", or "+
			w.skipHint())
	}

	var events, omitted []string
	for event := range strings.SplitSeq(strings.ToLower(w.meta.Annotations[helmHook]), ",") {
		switch event = strings.TrimSpace(event); event {
		case state.HookPreInstall, state.HookPreUpgrade, state.HookPostInstall, state.HookPostUpgrade:
			events = append(events, event)
		default:
			omitted = append(omitted, event)
		}
	}

	precedes := slices.Contains(events, state.HookPreInstall) || slices.Contains(events, state.HookPreUpgrade)
	switch {
	case w.meta.Annotations[helmHook] == "":
		if w.meta.Annotations[argoHook] != "" {
			refuse(argoHook, "Argo CD's hooks are not supported")
		}
	case !precedes || w.kind != "Job":
		refuse(helmHook, "only Jobs with a pre-install or pre-upgrade hook are supported")
	case w.count == 0:
		refuse(helmHook, "a suspended hook would never complete")
	default:
		weight, _ := strconv.Atoi(w.meta.Annotations[helmHook+"-weight"]) // for Helm too, an invalid one is 0
		w.hook = &hook{events: unique(events), weight: weight}
		c.noteHook(w, omitted)
	}
}

func (c *converter) noteHook(w *workload, omitted []string) {
	at := w.meta.field("annotations", helmHook)
	if len(omitted) > 0 {
		c.note(at, "does not run for "+shorten(strings.Join(omitted, ", ")))
	}
	if strings.HasPrefix(w.hook.events[0], "post-") {
		c.note(at, "for "+w.hook.events[0]+", it starts at the same time as the workloads")
	}

	const kept = "the finished job is kept, so that an unchanged apply does not run it again"
	if policy := helmHook + "-delete-policy"; strings.Contains(w.meta.Annotations[policy], "hook-succeeded") ||
		strings.Contains(w.meta.Annotations[policy], "hook-failed") {
		c.note(w.meta.field("annotations", policy), kept)
	} else if w.batch.TTLSecondsAfterFinished != nil {
		c.note(w.batch.field("ttlSecondsAfterFinished"), kept)
	}
}

// orderHooks makes each hook wait for the earlier ones of its namespace, and the other workloads for all of them.
func (c *converter) orderHooks() {
	hooks := slices.DeleteFunc(slices.Clone(c.workloads), func(w *workload) bool { return w.hook == nil })
	if len(hooks) > maxHooks {
		c.fail(hooks[maxHooks].root, fmt.Sprintf("the input has more than %d hooks", maxHooks),
			"apply each chart separately")
		return
	}
	if len(hooks) == 0 {
		return
	}

	release := c.releaseDigest()
	slices.SortStableFunc(hooks, func(a, b *workload) int { return cmp.Compare(a.hook.weight, b.hook.weight) })
	for i, h := range hooks {
		h.hook.release = release
		for _, w := range c.workloads {
			switch {
			case slices.Contains(hooks[:i+1], w):
			case w.namespace == h.namespace:
				w.awaitedHooks = append(w.awaitedHooks, h.name)
			case !h.failed:
				c.fail(h.meta.field("annotations", helmHook), fmt.Sprintf("cannot hold back %s, which is in another "+
					"namespace", w), "apply each namespace separately, or set --namespace as for helm")
			}
		}
	}
}

// releaseDigest identifies the pod templates and ConfigMaps of the input. It omits Secrets, because readers of a job
// could test guesses against it.
func (c *converter) releaseDigest() string {
	sum := sha256.New()
	for _, w := range c.workloads {
		fmt.Fprintln(sum, w.name, w.templateHash())
	}
	for _, o := range c.byKind["ConfigMap"] {
		fmt.Fprintln(sum, o.name, o.digest())
	}
	return fmt.Sprintf("%.8x", sum.Sum(nil))
}

func (w *workload) writeAwaitedHooks(job *hclgen.Body) {
	for _, name := range w.awaitedHooks {
		b := job.Block("depends_on")
		b.Set("job", name)
		b.Set("condition", state.DependsCompleted)
		b.Set("ordered", true)
	}
}
