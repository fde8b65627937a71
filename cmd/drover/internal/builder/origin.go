package builder

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/drover-io/drover/jobspecs/origin"
)

// remoteName matches the owner and the name at the end of a repository's URL, whose credentials and host can vary. A
// local path does not match.
var remoteName = regexp.MustCompile(
	`^(?:(?:https?|ssh|git)://[^/]+/|[^/:]{2,}:/?)(?:[^/]+/)*?([^/]+/)?([^/]+?)(?:\.git)?/?$`)

// Origin describes the build's directory as it is now. It works without Git, but then knows less.
func (b *Build) Origin(ctx context.Context) (r origin.Build) {
	dir, err := filepath.EvalSymlinks(b.Context)
	if err != nil { // such as a URL
		return r
	}
	dockerfile, _ := os.ReadFile(b.Dockerfile) // the builder reports a missing file
	r.Path, r.Dockerfile = hash(dir), hash(strings.ReplaceAll(string(dockerfile), "\r", ""))

	git := func(args ...string) string {
		cmd := exec.CommandContext(ctx, "git", append([]string{"--no-optional-locks", "-C", dir}, args...)...)
		out, err := cmd.Output()
		if err != nil {
			return ""
		}
		return strings.TrimSpace(string(out))
	}
	if isCommitted := git("rev-parse", "--verify", "HEAD:./") != ""; !isCommitted {
		return r
	}

	r.Commit, r.Dirty = git("rev-parse", "HEAD"), git("status", "--porcelain", "--untracked-files=normal", ".") != ""
	r.Subdir = hash(git("rev-parse", "--show-prefix"))
	if m := remoteName.FindStringSubmatch(git("remote", "get-url", "origin")); m != nil {
		r.Remote = hash(strings.ToLower(m[1] + m[2]))
	}
	if git("rev-parse", "--is-shallow-repository") == "false" {
		r.Root = hash(git("rev-list", "--first-parent", "--max-parents=0", "HEAD"))
	}
	return r
}

// hash returns a short hash of text, or "" if that is empty.
func hash(text string) string {
	if text == "" {
		return ""
	}
	sum := sha256.Sum256([]byte(text))
	return fmt.Sprintf("%x", sum[:4])
}
