package apiserver

import (
	"context"
	"crypto/subtle"
	"errors"
	"net"
	"net/http"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply/git/stacksource"
	"github.com/drover-io/drover/auth"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/state"
)

// Sources is the leader's controller for the stacks that follow Git.
type Sources interface {
	// Wake has a source polled now. It does not block, and calls during a poll cause one more poll.
	Wake(namespace, name string)
	// Sync applies the newest commit, even if its directory has not changed, and returns the stored run, which began
	// after the call. A rejected commit is a run with an Error, and so is a plan that waits, which may be older. Sync
	// fails if the source does not exist or is paused otherwise, if the cluster is passive, or if fetching fails.
	Sync(ctx context.Context, namespace, name string) (*state.SourceRun, error)
}

// sourceAPIUser is a Sources that runs apply against this server.
type sourceAPIUser interface{ UseAPI(stacksource.ServeFunc) }

// maxSourceConns limits the connections of one run.
const maxSourceConns = 64

// serveSource implements stacksource.ServeFunc. The socket accepts only the run's token, whatever user its peer is.
func (s *Server) serveSource(ctx context.Context, l net.Listener, access *stacksource.Access) error {
	all, err := routes()
	if err != nil {
		return errors.Join(err, l.Close())
	}
	caller := Caller{Capabilities: userCapabilities(), source: access}
	mux := s.mux(all, func(*http.Request) Caller { return caller })

	var requests sync.RWMutex // read-locked by each request
	handle := func(w http.ResponseWriter, r *http.Request) {
		requests.RLock()
		defer requests.RUnlock()
		if ctx.Err() != nil || subtle.ConstantTimeCompare([]byte(credential(r.Header)), []byte(access.Token)) != 1 {
			writeError(w, api.NewError(api.CodeForbidden, "", "this socket requires the token of a running apply"))
			return
		}
		mux.ServeHTTP(w, r)
	}

	debugLog := s.log.StandardWriter(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug})
	hs := &http.Server{
		Handler:           s.b.Panics.Handler(panics.API, s.withDeadlines(http.HandlerFunc(handle))),
		ReadHeaderTimeout: readHeaderTimeout,
		BaseContext:       func(net.Listener) context.Context { return panics.NewContext(ctx, s.b.Panics) },
		MaxHeaderBytes:    api.MaxHeaderBytes,
		ErrorLog:          s.b.Panics.ServerLog(panics.API, debugLog),
	}
	context.AfterFunc(ctx, func() { _ = hs.Close() }) // Serve reports the error
	err = hs.Serve(&boundedListener{Listener: l, gate: new(gate), limit: maxSourceConns})

	// Wait for the requests, so that none proposes a command after the leader has recorded the result.
	requests.Lock()
	defer requests.Unlock()
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return err
}

// sourceGrant returns the permissions of a run: those that its policy has now, even in an open cluster.
func sourceGrant(snap *state.Snapshot, access *stacksource.Access) grant {
	if src := access.Source(snap); src != nil {
		if rights := auth.SourceRights(snap, src.Settings.Policy); rights != nil {
			name := access.Actor() + " with " + src.Settings.Policy + " (set by `drover stack follow --policy`)"
			return grant{Rights: rights, run: name}
		}
	}
	return grant{Rights: &auth.Rights{}, invalidToken: true}
}

// sourceApply returns the run that sends a command, or nil if the caller is not a run.
func (c *call) sourceApply(cmd state.ApplyJobs) (*state.SourceApply, error) {
	access := c.caller.source
	if access == nil {
		return nil, nil
	}

	if cmd.Namespace != access.Namespace || cmd.Stack != access.Name {
		return nil, api.NewError(api.CodeInvalid, "change the namespace in the files, or follow with --namespace",
			"the files are for stack %q in namespace %q, but the source is that of stack %q in namespace %q",
			cmd.Stack, cmd.Namespace, access.Name, access.Namespace)
	}
	return &access.SourceApply, nil
}

// checkNotFollowed refuses to delete a stack that the next commit would create again.
func (c *call) checkNotFollowed() error {
	if src := c.s.b.State.Snapshot().StackSource(c.opts.namespace, c.id()); src == nil || src.Paused != "" {
		return nil
	}
	return api.NewError(api.CodeConflict,
		"first run "+c.command("stack unfollow", c.id())+" or "+c.command("stack pause", c.id()),
		"stack %s follows a Git repository, whose next commit would create it again", c.id())
}
