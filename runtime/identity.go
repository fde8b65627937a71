package runtime

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/redact"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

const (
	// apiSocketName is the socket in a task's secrets directory that serves the cluster's API.
	apiSocketName = "api.sock"
	// tokensFile stores the tokens across agent restarts, in the same way as redactFile.
	tokensFile = "tokens"
	// maxRenewalPause limits a wait for the next renewal, because timers do not follow the wall clock.
	maxRenewalPause = time.Minute
)

// token is the signed token of a workload identity.
type token struct {
	JWT      string
	Previous string    `json:",omitempty"` // may still be valid, and is redacted too
	Issued   time.Time // by the node's clock, which therefore need not agree with the servers'
}

// renewIn returns the time until half of the token's lifetime has passed. ok is false if it never expires.
func (k token) renewIn(w *state.WorkloadIdentity) (wait time.Duration, ok bool) {
	if time.Now().Before(k.Issued) { // the clock was set back
		return 0, w.TTL > 0
	}
	return time.Until(k.Issued.Add(w.TTL / 2)), k.JWT == "" || w.TTL > 0
}

func (k token) due(w *state.WorkloadIdentity) bool {
	wait, ok := k.renewIn(w)
	return ok && wait <= 0
}

func (k token) valid(w *state.WorkloadIdentity) bool {
	return k.JWT != "" && (w.TTL == 0 || time.Since(k.Issued) < w.TTL)
}

// tokenStore holds the tokens of an allocation. It outlives the agent, so that running tasks keep the environment that
// they started with and can be restarted while no server is reachable. It does not outlive a reboot.
type tokenStore struct {
	saveMu  sync.Mutex
	current atomic.Pointer[tokenSet] // nil while it is empty
}

// tokenSet is an immutable version of a tokenStore.
type tokenSet struct {
	tokens     map[string]token // by tokenKey
	signatures redact.Set
}

func tokenKey(task string, w *state.WorkloadIdentity) string { return task + "/" + w.Name }

func newTokenSet(tokens map[string]token) *tokenSet {
	set := &tokenSet{tokens: tokens}
	for _, k := range tokens {
		for _, jwt := range []string{k.JWT, k.Previous} { // the claims are not secret
			set.signatures.Add(jwt[strings.LastIndexByte(jwt, '.')+1:])
		}
	}
	return set
}

func (s *tokenStore) get(task string, w *state.WorkloadIdentity) token {
	if set := s.current.Load(); set != nil {
		return set.tokens[tokenKey(task, w)]
	}
	return token{}
}

func (s *tokenStore) hide(text string) string {
	if set := s.current.Load(); set != nil {
		return set.signatures.Hide(text)
	}
	return text
}

// storeToken replaces the token of an identity.
func (a *alloc) storeToken(task string, w *state.WorkloadIdentity, k token) {
	s := &a.secrets.tokens
	s.saveMu.Lock()
	defer s.saveMu.Unlock()
	tokens := map[string]token{}
	if set := s.current.Load(); set != nil {
		maps.Copy(tokens, set.tokens)
	}
	k.Previous = tokens[tokenKey(task, w)].JWT
	tokens[tokenKey(task, w)] = k
	s.current.Store(newTokenSet(tokens))
	a.recordChanged.notify() // templates may read the token
	err := a.secrets.savePrivate(a.dir, tokensFile, func() any { return tokens }, a.r.cfg.HoldSecrets)
	if err != nil {
		a.log.Warn("cannot save workload identities; they are signed again after the agent restarts", "error", err)
	}
}

// loadTokens restores the tokens that a previous agent process saved, if any.
func (a *alloc) loadTokens() {
	var tokens map[string]token
	data, err := readPrivate(a.dir, tokensFile, a.r.cfg.HoldSecrets)
	if err == nil {
		err = json.Unmarshal(data, &tokens)
	}
	if err == nil {
		a.secrets.tokens.current.Store(newTokenSet(tokens))
	} else if !errors.Is(err, fs.ErrNotExist) {
		a.log.Warn("cannot load workload identities; they are signed again", "error", err)
	}
}

// identityEnv returns the environment variables that hold a task's tokens, without prefixes.
func (a *alloc) identityEnv(t *state.Task) map[string]string {
	env := map[string]string{}
	for i := range t.Identities {
		if w := &t.Identities[i]; w.Env {
			env[w.EnvName()] = a.secrets.tokens.get(t.Name, w).JWT
		}
	}
	return env
}

// identityFile returns the file that holds a token, and the scope in which its path was interpolated.
func (in envInput) identityFile(root string, w *state.WorkloadIdentity) (TaskFile, scope, error) {
	env, err := in.environment()
	if err != nil {
		return TaskFile{}, nil, err
	}
	s := newScope(in.node, env)
	rel, err := in.resolvePath(s, w.Path(), state.TaskPath)
	if err != nil {
		return TaskFile{}, nil, fmt.Errorf("identity %s: filepath %w", w.Name, err)
	}
	return TaskFile{Root: root, Path: rel, UID: -1, GID: -1}, s, nil
}

// addIdentityFiles makes the task's user the owner of its token files. They exist once the task is about to start.
func (in *envInput) addIdentityFiles(root string) error {
	var files []TaskFile
	for i := range in.task.Identities {
		if w := &in.task.Identities[i]; w.File {
			f, _, err := in.identityFile(root, w)
			if err != nil {
				return err
			}
			files = append(files, f)
		}
	}
	in.spec.Files = append(in.spec.Files, files...)
	return nil
}

// writeToken writes a token to its file, if the identity has one.
func (t *task) writeToken(w *state.WorkloadIdentity, k token) error {
	if !w.File {
		return nil
	}
	rec := t.a.record()
	in, err := t.a.envInput(rec, t.name)
	if err != nil {
		return err
	}
	f, s, err := in.identityFile(t.a.dir, w)
	if err != nil {
		return err
	}

	mode := uint32(0o600)
	if in.spec.ImageDefaults && strings.HasPrefix(f.Path, t.name+"/"+secretsName+"/") {
		mode = 0o644 // see shareSecrets
	}
	if mayBeBindMounted(rec.group(), s, f) {
		return f.overwrite([]byte(k.JWT), mode)
	}
	return f.write([]byte(k.JWT), mode)
}

// sign requests a token. Every failure is temporary: a server refuses only until it has caught up with the node, or
// until the allocation is stopped.
func (t *task) sign(ctx context.Context, w *state.WorkloadIdentity) (token, error) {
	if t.a.r.cfg.SignIdentity == nil {
		return token{}, fmt.Errorf("workload identities are not available on this node: %w", ErrNotRetryable)
	}
	issued := time.Now().Round(0) // the wall clock also advances while the machine is suspended
	jwt, err := t.a.r.cfg.SignIdentity(ctx, t.a.id, t.name, w.Name)
	if err != nil {
		return token{}, withoutErrorClass(fmt.Errorf("no server has signed the identity %q: %w: %w", w.Name, err,
			ErrUnavailable))
	}
	return token{JWT: jwt, Issued: issued}, nil
}

// prepareIdentities provides the tokens of a task that is about to start. With an error, it also returns the event
// type to report.
func (t *task) prepareIdentities(ctx context.Context) (string, error) {
	all := t.a.record().task(t.name).Identities
	for i := range all {
		w := &all[i]
		if err := t.refreshToken(ctx, w); err != nil {
			return state.TaskEventWaitingForIdentity, err
		}
		if err := t.writeToken(w, t.a.secrets.tokens.get(t.name, w)); err != nil {
			return EventSetupFailure, err
		}
	}
	return "", nil
}

// refreshToken replaces a token that is missing or due for renewal. One that is still valid is kept if no server
// responds promptly.
func (t *task) refreshToken(ctx context.Context, w *state.WorkloadIdentity) error {
	old := t.a.secrets.tokens.get(t.name, w)
	if !old.due(w) {
		return nil
	}
	if old.valid(w) {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, fallbackAfter)
		defer cancel()
	}
	k, err := t.sign(ctx, w)
	if err == nil {
		t.a.storeToken(t.name, w, k)
	} else if old.valid(w) {
		return nil
	}
	return err
}

// lacksTokens reports whether a running task's tokens are unknown, so that its templates cannot be rendered.
func (t *task) lacksTokens() bool {
	all := t.a.record().task(t.name).Identities
	for i := range all {
		if t.a.secrets.tokens.get(t.name, &all[i]).JWT == "" {
			return true
		}
	}
	return false
}

// watchIdentities renews the tokens of a running task until ctx is canceled.
func (t *task) watchIdentities(ctx context.Context) {
	spec := t.a.record().task(t.name)
	if spec == nil {
		return
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	for i := range spec.Identities {
		wg.Go(func() { t.keepRenewed(ctx, &spec.Identities[i]) })
	}
}

// keepRenewed renews one token each time that half of its lifetime has passed.
func (t *task) keepRenewed(ctx context.Context, w *state.WorkloadIdentity) {
	for failures := 0; ; {
		wait, ok := t.a.secrets.tokens.get(t.name, w).renewIn(w)
		if !ok {
			return
		}
		if wait <= 0 {
			err := t.renew(ctx, w)
			if err == nil {
				failures = 0
				continue
			}
			if failures == 0 && ctx.Err() == nil {
				t.a.saveBestEffort(t.change(nil, newEvent(EventIdentity, "cannot renew the token, retrying: %v", err)))
			}
			wait = retryDelay(failures)
			if w.TTL > 0 {
				wait = min(wait, w.TTL/10)
			}
			failures++
		}
		if pause.For(ctx, min(t.enforceRenewalRestart(wait), maxRenewalPause)) != nil {
			return
		}
	}
}

// renew replaces the token of a running task. The token is stored last, so that an agent which is killed in between
// renews it again and the task misses no notification.
func (t *task) renew(ctx context.Context, w *state.WorkloadIdentity) error {
	old := t.a.secrets.tokens.get(t.name, w)
	restartBy := old.Issued.Add(w.TTL - w.TTL/10)
	if w.ChangeMode == state.ChangeRestart {
		if err := t.awaitRestartable(ctx, restartBy); err != nil {
			return err
		}
	}

	k, err := t.sign(ctx, w)
	if err != nil {
		return err
	}
	if err := t.writeToken(w, k); err != nil {
		return err
	}
	subject := "the token of identity " + w.Name
	switch w.ChangeMode {
	case state.ChangeSignal:
		err = t.sendChangeSignal(ctx, subject, w.ChangeSignal)
	case state.ChangeRestart: // within the disruption budget, but before the old token expires
		until := t.a.timerNow().Add(min(time.Until(restartBy), w.TTL))
		request := restartRequest{Until: until.UnixNano(), Reason: subject + " changed"}
		if old.JWT == "" {
			request.Until = 0
		}
		err = t.a.saveOrFail(ctx, t.change(func(tr *taskRecord) {
			if tr.Requested.Reason == "" || request.Until < tr.Requested.Until {
				tr.Requested = request
			}
		}))
	}
	if err == nil {
		t.a.storeToken(t.name, w, k)
	}
	return err
}

// enforceRenewalRestart begins a restart for a renewed token if the leader has not granted it in time. It returns
// wait, shortened to the deadline of such a restart.
func (t *task) enforceRenewalRestart(wait time.Duration) time.Duration {
	request, now := t.record().Requested, t.a.timerNow()
	switch {
	case request.Reason == "":
	case request.valid(now):
		return min(wait, time.Unix(0, request.Until).Sub(now))
	default:
		restart := func(tr *taskRecord) { tr.beginRestart(cause.InputChanged, request.Reason, false) }
		t.a.saveBestEffort(t.change(restart))
	}
	return wait
}
