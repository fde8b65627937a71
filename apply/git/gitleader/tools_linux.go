package gitleader

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"

	"github.com/drover-io/drover/apply/git/forge"
	"github.com/drover-io/drover/apply/git/gitapply"
	"github.com/drover-io/drover/apply/git/gitfetch"
	"github.com/drover-io/drover/internal/errs"
)

// Tools fetches and applies commits, and reports their status. Each function limits its own duration. These
// are all that the controller uses outside its process, and a simulation replaces them with WithTools.
type Tools struct {
	Head  func(ctx context.Context, r gitfetch.Remote, branch string) (string, error)
	Fetch func(ctx context.Context, r gitfetch.Remote, commit, path, knownTree string) (gitfetch.Checkout, error)
	Apply func(context.Context, gitapply.Request) gitapply.Result
	Post  func(context.Context, forge.Repository, forge.Status) error
	// Listen opens the API socket for one apply. The address of the listener is gitapply.Request.Socket.
	Listen func(ctx context.Context, dataDir string) (net.Listener, error)
}

type key struct{}

// WithTools returns a context for Agent.Run that replaces the tools.
func WithTools(ctx context.Context, t Tools) context.Context {
	return context.WithValue(ctx, key{}, t)
}

// ToolsFrom returns the tools of a simulation, or else the real ones.
func ToolsFrom(ctx context.Context) Tools {
	if t, ok := ctx.Value(key{}).(Tools); ok {
		return t
	}
	return Tools{Head: gitfetch.Head, Fetch: gitfetch.Fetch, Apply: gitapply.Run, Post: forge.Post, Listen: listen}
}

// listen opens a socket that every user may write to, in a directory that only the agent and its sandbox can reach.
// Its path is no longer than that of the agent's own socket, which fits the kernel's limit.
func listen(ctx context.Context, dataDir string) (net.Listener, error) {
	dir := filepath.Join(dataDir, "git")
	if err := errs.First(os.RemoveAll(dir), os.Mkdir(dir, 0o700)); err != nil { // a killed agent leaves its socket
		return nil, fmt.Errorf("open the socket for apply: %w", err)
	}

	var lc net.ListenConfig
	l, err := lc.Listen(ctx, "unix", filepath.Join(dir, "api"))
	if err != nil {
		return nil, fmt.Errorf("open the socket for apply: %w", err)
	}
	if err := os.Chmod(l.Addr().String(), 0o666); err != nil {
		return nil, errs.First(err, l.Close())
	}
	return l, nil
}
