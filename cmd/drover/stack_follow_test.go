package main

import (
	"context"
	"errors"
	"net"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/drover-io/drover/apply/git/forge"
	"github.com/drover-io/drover/apply/git/gitapply"
	"github.com/drover-io/drover/apply/git/gitfetch"
	"github.com/drover-io/drover/apply/git/gitleader"
)

// idleListener accepts no connection.
type idleListener struct {
	closed chan struct{}
	once   sync.Once
}

func (l *idleListener) Accept() (net.Conn, error) { <-l.closed; return nil, net.ErrClosed }
func (l *idleListener) Close() error              { l.once.Do(func() { close(l.closed) }); return nil }
func (l *idleListener) Addr() net.Addr            { return &net.UnixAddr{} }

// fakeGit returns tools that contact nothing. Only the branch "main" exists, the directory "broken" is rejected,
// and "other" differs from what runs.
func fakeGit() gitleader.Tools {
	return gitleader.Tools{
		Head: func(_ context.Context, _ gitfetch.Remote, branch string) (string, error) {
			if branch != "main" {
				return "", errors.New("no such branch")
			}
			return strings.Repeat("62d9d90a", 5), nil
		},
		Fetch: func(_ context.Context, _ gitfetch.Remote, _, path, _ string) (gitfetch.Checkout, error) {
			return gitfetch.Checkout{Tree: path, Files: []byte(path)}, nil
		},
		Apply: func(_ context.Context, req gitapply.Request) gitapply.Result {
			if string(req.Files) == "broken" {
				return gitapply.Result{Outcome: gitapply.Rejected, Error: "unknown key portz", Output: "In compose.yml"}
			}
			if string(req.Files) == "other" && req.Unconfirmed {
				return gitapply.Result{Outcome: gitapply.Planned, Output: `Job "shop" would be updated.`}
			}
			return gitapply.Result{Outcome: gitapply.Unchanged, Output: "Nothing has changed."}
		},
		Post: func(context.Context, forge.Repository, forge.Status) error { return nil },
		Listen: func(context.Context, string) (net.Listener, error) {
			return &idleListener{closed: make(chan struct{})}, nil
		},
	}
}

// TestStackFollow checks the output that has random keys, which the story stack-follow.txt cannot.
func TestStackFollow(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		const hostKey = "'ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl'"
		keys := regexp.MustCompile(`(?s)Host Key += SHA256:.*Deploy Key += ssh-ed25519 .*Age Recipient += age1\w+`)
		h := newStoryCluster(t).ready()
		h.must("namespace", "apply", "shop")

		first := h.pipe("", "stack follow shop git@git.test:acme/infra.git --policy developer@shop --host-key "+hostKey+
			" --path broken -- --prune", 0, "drover stack sync shop --namespace shop")
		second := h.pipe("hunter2\n", "stack follow shop --status-token -", 0, "--prune")
		h.pipe("", "stack sync shop", 1, "commit 62d9d90 was not applied: unknown key portz")
		status := h.pipe("", "stack status shop", 0, "\nOutput\n  In compose.yml\n")

		want := keys.FindString(first.all())
		for _, out := range []string{second.all(), status.all()} {
			if want == "" || keys.FindString(out) != want || strings.Contains(out, "hunter2") {
				t.Errorf("got:\n%s\nwant the keys of:\n%s", out, first.all())
			}
		}

		// A stack of the selected or the default namespace takes precedence.
		h.pipe("", "stack pause shop --namespace default", 1, "does not follow")
		h.pipe("{name: shop, services: {web: {image: "+kubeImage+"}}}", "apply -f -", 0, "")
		h.pipe("", "stack status shop", 0, "default")

		// Only the followed stack can be meant by these commands.
		h.pipe("", "stack pause shop", 0, "Using namespace shop")
		h.pipe("", "stack resume shop", 0, "Using namespace shop")

		h.pipe("{name: two, services: {two: {image: "+kubeImage+"}}}", "apply -f -", 0, "")
		h.pipe("", "stack follow two https://git.test/two.git --policy developer@shop", 0, "a second stack two")

		h.pipe("{name: shop, services: {web: {image: "+kubeImage+"}}}", "apply -f - --namespace shop", 0,
			"the next commit to its directory overrides this apply")
		h.pipe("", "stack status shop --namespace shop", 0, "rejected")
		h.pipe("", "stack follow shop git@git.test:acme/infra.git --path broken --policy developer --host-key "+hostKey,
			0, "stack shop in namespace shop follows this directory too")
	})
}

func TestFollowingARunningStackShowsItsPlan(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		const follow = "stack follow shop https://git.test/infra.git --policy developer --path other"
		h.pipe("{name: shop, "+oneService+"}", "apply -f -", 0, "")

		h.pipe("", follow+" --branch gone", 0, "could not be compared")
		h.pipe("", follow+" --branch main", 0, "\nPlan\n  Job \"shop\" would be updated.\n")
		h.pipe("", "stack sync shop", 1, "to confirm its plan, run `drover stack resume shop")
		h.pipe("", "stack status shop", 0, "by a plan")

		h.pipe("", "stack resume shop", 0, "")
		h.pipe("", "stack sync shop", 0, "Applied commit")
	})
}

func TestRevertPausesGit(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		for _, note := range []string{"a", "b"} {
			project := "{name: shop, services: {web: {image: " + kubeImage + ", environment: {A: " + note + "}}}}"
			h.pipe(project, "apply -f -", 0, "")
		}
		h.pipe("", "stack follow shop https://git.test/infra.git --policy developer", 0, "")

		for _, revert := range []string{"stack revert shop --to 0", "job revert shop 1"} {
			h.pipe("", revert+" --yes --detach", 0, `the Git source of stack "shop" is paused`)
			h.pipe("", "stack status shop", 0, "by a revert")
			h.pipe("", "stack resume shop", 0, "")
		}

		h.pipe("", "job stop shop --yes --detach", 0, "")
		h.pipe("", "job start shop --detach", 0, "")
		h.pipe("", "stack sync shop", 0, "")
	})
}
