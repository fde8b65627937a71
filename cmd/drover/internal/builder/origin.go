package builder

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/drover-io/drover/state"
)

// remoteName matches the owner and the name at the end of a repository's URL, whose credentials and host can vary. A
// local path does not match.
var remoteName = regexp.MustCompile(
	`^(?:(?:https?|ssh|git)://[^/]+/|[^/:]{2,}:/?)(?:[^/]+/)*?([^/]+/)?([^/]+?)(?:\.git)?/?$`)

// Origin describes the build's directory as it is now. It works without Git, but then knows less.
func (b *Build) Origin(ctx context.Context) (r state.Build) {
	dir, err := filepath.EvalSymlinks(b.Context)
	if err != nil { // such as a URL
		return r
	}
	r.Path = hash(dir)

	if r.Commit, r.Dirty = Commit(ctx, dir); r.Commit == "" {
		return r
	}

	git := func(args ...string) string { return runGit(ctx, dir, args...) }
	r.Subdir = hash(git("rev-parse", "--show-prefix"))
	if m := remoteName.FindStringSubmatch(git("remote", "get-url", "origin")); m != nil {
		r.Remote = hash(strings.ToLower(m[1] + m[2]))
	}
	if git("rev-parse", "--is-shallow-repository") == "false" {
		r.Root = hash(git("rev-list", "--first-parent", "--max-parents=0", "HEAD"))
	}
	return r
}

// Commit returns the commit that a directory has checked out, or "" if Git does not track it, and whether the directory
// has changes that are not committed.
func Commit(ctx context.Context, dir string) (commit string, dirty bool) {
	if isCommitted := runGit(ctx, dir, "rev-parse", "--verify", "HEAD:./") != ""; !isCommitted {
		return "", false
	}
	changes := runGit(ctx, dir, "status", "--porcelain", "--untracked-files=normal", ".")
	return runGit(ctx, dir, "rev-parse", "HEAD"), changes != ""
}

// runGit returns the output of a Git command, or "" if it fails.
func runGit(ctx context.Context, dir string, args ...string) string {
	cmd := exec.CommandContext(ctx, "git", append([]string{"--no-optional-locks", "-C", dir}, args...)...)
	out, err := cmd.Output()
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(out))
}

// hash returns a short hash of text, or "" if that is empty.
func hash(text string) string {
	if text == "" {
		return ""
	}
	sum := sha256.Sum256([]byte(text))
	return fmt.Sprintf("%x", sum[:4])
}
