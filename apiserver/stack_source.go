package apiserver

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply/git/gitfetch"
	"github.com/drover-io/drover/apply/git/stacksource"
	"github.com/drover-io/drover/auth"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

func stackSourceHandlers() handlers {
	return handlers{
		"stack.source":         read(readStackSource, watchStacks),
		"stack.follow":         withBody(followStack),
		"stack.unfollow":       respond(unfollowStack),
		"stack.sync":           respond(syncStack),
		"stack.pause":          respond(func(c *call) (*api.WriteResponse, error) { return pauseStack(c, false) }),
		"stack.resume":         respond(func(c *call) (*api.WriteResponse, error) { return pauseStack(c, true) }),
		"stack.webhook.secret": withBody(revealWebhook),
		"stack.webhook":        receiveWebhook,
	}
}

// watchStacks is like watchJobs, and also covers the Git sources, which have no topic.
func watchStacks(c *call) watchFor {
	return watchFor{
		keys: []state.Key{state.KeyAll()},
		changed: func(snap *state.Snapshot, since uint64) bool {
			return snap.StackSourcesIndex() > since || anyJobChanged(snap, since, c.opts.namespace)
		},
	}
}

func (c *call) errNotFollowed() *api.Error {
	return api.NewError(api.CodeNotFound, "see `drover stack follow --help`",
		"stack %.200s in namespace %.200s does not follow a Git repository", c.id(), c.opts.namespace)
}

func readStackSource(c *call, snap *state.Snapshot) (*api.StackSourceView, error) {
	if view := c.sourceView(snap); view != nil {
		return view, nil
	}
	return nil, c.errNotFollowed()
}

// sourceView describes the source of the stack in the path. It returns nil if there is none.
func (c *call) sourceView(snap *state.Snapshot) *api.StackSourceView {
	src := snap.StackSource(c.opts.namespace, c.id())
	if src == nil {
		return nil
	}

	status := stacksource.StatusOf(snap, src, c.clusterNow(snap), c.s.b.Decider.Explain)
	v := &api.StackSourceView{
		Namespace: src.Namespace, Name: src.Name, Settings: src.Settings, Paused: src.Paused,
		Result: string(status.Result), Reason: status.Reason, Drift: status.Drift, LastRun: datedRun(snap, src.LastRun),
	}
	if !c.grant.Allows(api.CapACLWrite, "") {
		v.Settings.Args = stacksource.HideVariables(v.Settings.Args)
	}

	if src.Applied != nil {
		v.AppliedCommit = src.Applied.Commit
	}
	if src.Failure != nil {
		v.Failure = new(*src.Failure)
		v.Failure.Since = snap.Date(v.Failure.Since)
	}
	if src.Report != nil {
		v.StatusError = src.Report.Error
	}
	return v
}

func datedRun(snap *state.Snapshot, run *state.SourceRun) *state.SourceRun {
	if run == nil {
		return nil
	}
	dated := *run
	dated.Time = snap.Date(run.Time)
	return &dated
}

// openSource returns the decrypted source of the stack in the path with its SettingsIndex, or zero values.
func (c *call) openSource(snap *state.Snapshot) (s stacksource.Settings, index uint64, err error) {
	src := snap.StackSource(c.opts.namespace, c.id())
	if src == nil {
		return s, 0, nil
	}

	s.SourceSettings = src.Settings
	s.Secrets, err = stacksource.Open(snap, src, c.s.b.Unseal)
	if errors.Is(err, stacksource.ErrLocked) { // new keys must not replace the age identity unnoticed
		err = api.NewError(api.CodeConflict, "restore the snapshot with its recovery code, or discard the keys with "+
			c.command("stack unfollow", src.Name), "stack %s: %s", src.Name, err)
	}
	return s, src.SettingsIndex, err
}

// storeSource stores the source of the stack in the path, unless it has changed since index.
func (c *call) storeSource(s stacksource.Settings, index uint64) error {
	key, err := c.dataKey()
	if err != nil {
		return err
	}
	sealed, err := stacksource.Seal(key, c.opts.namespace, c.id(), s.Secrets, c.s.b.Seal)
	if err != nil {
		return err
	}

	_, err = c.commit(state.PutStackSource{
		RequestID: c.requestID, Namespace: c.opts.namespace, Name: c.id(), Settings: s.SourceSettings,
		Sealed: sealed, DataKey: key.ID, SettingsIndex: index, Time: c.s.b.Now(),
	})
	return err
}

func followStack(c *call, req *api.StackFollowRequest) (*api.StackFollowResponse, error) {
	snap := c.s.b.State.Snapshot()
	old, index, err := c.openSource(snap)
	if err != nil {
		return nil, err
	}
	if policy := cmp.Or(req.Policy, old.Policy); policy != "" { // Update requires one
		if err := checkDelegation(snap, policy, c.opts.namespace); err != nil {
			return nil, err
		}
	}

	next, warnings, err := stacksource.UpdateSettings(c.id(), old, req, func(remote gitfetch.URL) (string, error) {
		if snap.Passive() {
			return "", errors.New("a restored cluster contacts no Git server until it is resumed; pass the public " +
				"key with --host-key")
		}
		return gitfetch.ScanHostKey(c.ctx, remote)
	})
	if err != nil {
		return nil, api.NewError(api.CodeInvalid, "", "%s", err)
	}
	if err := c.storeSource(next, index); err != nil {
		return nil, err
	}

	// A policy for another namespace creates a second source, where the user may have meant to change the first.
	for other := range snap.StackSources(api.AllNamespaces) {
		if index == 0 && other.Name == c.id() && other.Settings.URL == next.URL && other.Settings.Path == next.Path {
			warnings = append(warnings, fmt.Sprintf("stack %s in namespace %s follows this directory too, with "+
				"different keys", other.Name, other.Namespace))
		}
	}
	if index == 0 {
		warnings = append(warnings, c.warnOfNamesakes(snap)...)
	}

	view, err := readStackSource(c, c.s.b.State.Snapshot())
	if err != nil {
		return nil, err
	}
	return &api.StackFollowResponse{Source: *view, Warnings: warnings}, nil
}

// warnOfNamesakes names the stacks of other namespaces that the user may have meant to follow instead of a new one.
func (c *call) warnOfNamesakes(snap *state.Snapshot) (warnings []string) {
	if snap.Stack(c.opts.namespace, c.id()) != nil {
		return nil
	}

	for k := range snap.StacksByPrefix(api.AllNamespaces, c.id()) {
		if k.Name == c.id() && snap.StackSource(k.Namespace, k.Name) == nil {
			warnings = append(warnings, fmt.Sprintf("this creates a second stack %s, with empty volumes; to follow "+
				"the one in namespace %s instead, run %s, and follow with --policy POLICY@%[2]s", k.Name, k.Namespace,
				c.command("stack unfollow", k.Name)))
		}
	}
	return warnings
}

// checkDelegation returns an error unless the policies of a source can apply a stack in a namespace.
func checkDelegation(snap *state.Snapshot, policy, namespace string) error {
	names := strings.Split(policy, ",")
	if err := checkPoliciesExist(snap, names); err != nil {
		return err
	}
	if !auth.SourceRights(snap, policy).Allows(api.CapSubmitJob, namespace) {
		return api.NewError(api.CodeInvalid, "choose another --policy or --namespace",
			"policy %s cannot submit jobs in namespace %.200s", policy, namespace)
	}

	// Such a name would outlive its namespace, and then apply to a new one of the same name.
	for _, name := range names {
		if scope := api.PolicyScope(name); scope != "" && scope != namespace {
			return api.NewError(api.CodeInvalid, "remove it from --policy",
				"policy %s is not for the stack's namespace %.200s", name, namespace)
		}
	}
	return nil
}

func unfollowStack(c *call) (*api.WriteResponse, error) {
	return c.commitToSource(state.DeleteStackSource{
		RequestID: c.requestID, Namespace: c.opts.namespace, Name: c.id(), Time: c.s.b.Now(),
	})
}

func pauseStack(c *call, resume bool) (*api.WriteResponse, error) {
	return c.commitToSource(state.PauseStackSource{
		RequestID: c.requestID, Namespace: c.opts.namespace, Name: c.id(), Resume: resume, Time: c.s.b.Now(),
	})
}

func (c *call) commitToSource(cmd state.Command) (*api.WriteResponse, error) {
	done, err := c.commit(cmd)
	if errors.Is(err, state.ErrNotFound) {
		return nil, c.errNotFollowed()
	}
	return done, err
}

func syncStack(c *call) (*state.SourceRun, error) {
	if c.s.b.State.Snapshot().StackSource(c.opts.namespace, c.id()) == nil {
		return nil, c.errNotFollowed()
	}
	if c.s.b.Sources == nil {
		return nil, api.NewError(api.CodeConflict, "", "this server does not apply Git sources")
	}

	ctx, cancel := c.untilShutdown()
	defer cancel()
	run, err := c.s.b.Sources.Sync(ctx, c.opts.namespace, c.id())
	if err != nil {
		return nil, err
	}
	return datedRun(c.s.b.State.Snapshot(), run), nil
}

// overrideWarnings tells the user who applies jobs by hand that their stacks follow Git.
func overrideWarnings(snap *state.Snapshot, applied []state.JobKey) (warnings []string) {
	for _, k := range applied {
		job := snap.Job(k.Namespace, k.ID)
		if job == nil || snap.StackSource(job.Namespace, job.Stack) == nil {
			continue
		}

		warning := fmt.Sprintf("stack %q follows a Git repository, so the next commit to its directory overrides "+
			"this apply; see %s", job.Stack, wording.InlineCommand("stack status", job.Namespace, job.Stack))
		if !slices.Contains(warnings, warning) {
			warnings = append(warnings, warning)
		}
	}
	return warnings
}

// sourceNotices says what a revert in a stack means for its Git source, if it has one. snap precedes the revert.
func sourceNotices(snap *state.Snapshot, namespace, stack string) []string {
	switch src := snap.StackSource(namespace, stack); {
	case src == nil:
		return nil
	case src.Paused == "" && snap.PausedByRevert(namespace, stack) == nil: // the upgrade is not finalized
		return []string{fmt.Sprintf("stack %q follows Git, so the next commit to its directory undoes the revert; to "+
			"prevent that, run %s", stack, wording.InlineCommand("stack pause", namespace, stack))}
	}
	return []string{fmt.Sprintf("the Git source of stack %q is paused, so that no commit undoes the revert; fix the "+
		"repository, and then run %s", stack, wording.InlineCommand("stack resume", namespace, stack))}
}
