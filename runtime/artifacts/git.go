package artifacts

import (
	"encoding/base64"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/internal/capped"
	"github.com/drover-io/drover/internal/sources"
	"github.com/drover-io/drover/runtime"
)

// clone has git fetch a repository, with its submodules.
func clone(s sources.Source, d runtime.Download) error {
	if _, err := exec.LookPath("git"); err != nil {
		return refuse("git is not installed on this node: install it, or fetch the archive that the server offers")
	}
	g, err := newGit(s, d)
	if err != nil {
		return err
	}
	args := []string{"clone", "--quiet"}
	if s.Depth > 0 {
		args = append(args, "--depth="+strconv.Itoa(s.Depth))
		if s.Ref != "" {
			args = append(args, "--branch="+s.Ref)
		}
	}
	at := *s.URL
	if at.Scheme != "ssh" {
		at.User = nil // it is in the environment, which others cannot read
	}
	first := g
	if at.Scheme == "file" {
		path, err := d.LocalFiles.Resolve(at.Path)
		if err != nil {
			return explainLocal(err)
		}
		at = url.URL{Scheme: "file", Path: path}
		first = git{env: append(slices.Clone(g.env), "GIT_ALLOW_PROTOCOL=file")}
	}
	if err := first.run(append(args, "--", at.String(), tree)...); err != nil {
		return err
	}
	if s.Ref != "" && s.Depth == 0 {
		if err := g.run("-C", tree, "checkout", "--quiet", s.Ref, "--"); err != nil {
			return err
		}
	}
	if _, err := os.Lstat(filepath.Join(tree, ".gitmodules")); err != nil {
		return nil
	}
	return g.run("-C", tree, "submodule", "--quiet", "update", "--init", "--recursive")
}

type git struct{ env []string }

// newGit prepares git's environment: what it is to know stands there, and in files of this download.
func newGit(s sources.Source, d runtime.Download) (git, error) {
	home, err := filepath.Abs(scratch)
	if err != nil {
		return git{}, err
	}
	// Who reads a repository on this node need not own it.
	err = os.WriteFile(filepath.Join(home, ".gitconfig"), []byte("[safe]\n\tdirectory = *\n"), 0o600)
	if err != nil {
		return git{}, err
	}
	ssh := "ssh -o BatchMode=yes"
	if s.SSHKey != "" {
		key, err := base64.StdEncoding.DecodeString(s.SSHKey)
		if err != nil {
			return git{}, refuse("sshkey is not in base64: write base64encode(file(\"key\"))")
		}
		if err := os.WriteFile(filepath.Join(home, "key"), key, 0o600); err != nil {
			return git{}, err
		}
		ssh += " -o IdentitiesOnly=yes -i " + filepath.Join(home, "key")
	}
	env := append(os.Environ(), "HOME="+home, "TMPDIR="+home, "GIT_TERMINAL_PROMPT=0", "GIT_SSH_COMMAND="+ssh,
		"LC_ALL=C", "GIT_ALLOW_PROTOCOL=http:https:ssh:git") // not file: a submodule could name any path of the node
	if d.Insecure {
		env = append(env, "GIT_SSL_NO_VERIFY=1")
	}
	return git{env: append(env, headers(s.URL, d)...)}, nil
}

// headers are the settings with which git sends headers, and credentials, to the source's server and no other.
func headers(u *url.URL, d runtime.Download) []string {
	if u.Scheme != "https" && u.Scheme != "http" {
		return nil
	}
	var lines []string
	if u.User != nil {
		password, _ := u.User.Password()
		lines = append(lines, "Authorization: Basic "+base64.StdEncoding.EncodeToString([]byte(u.User.Username()+":"+
			password)))
	}
	for name, value := range d.Headers {
		lines = append(lines, name+": "+value)
	}
	env := []string{"GIT_CONFIG_COUNT=" + strconv.Itoa(len(lines))}
	for i, line := range lines {
		env = append(env, fmt.Sprintf("GIT_CONFIG_KEY_%d=http.%s://%s/.extraHeader", i, u.Scheme, u.Host),
			fmt.Sprintf("GIT_CONFIG_VALUE_%d=%s", i, line))
	}
	return env
}

// maxGitOutput is how much of the end of git's output an error quotes.
const maxGitOutput = 500

func (g git) run(args ...string) error {
	cmd := exec.Command("git", args...)
	cmd.Env = g.env
	out := capped.Tail(maxGitOutput)
	cmd.Stdout, cmd.Stderr = out, out
	err := cmd.Run()
	if err == nil {
		return nil
	}
	said := strings.TrimSpace(out.String())
	if out.Truncated() {
		said = "… " + strings.ToValidUTF8(said, "")
	}
	if said == "" {
		said = err.Error()
	}
	switch {
	case strings.Contains(said, "Host key verification failed"):
		said += "; add the server's key to /etc/ssh/ssh_known_hosts on the nodes"
	case strings.Contains(said, "could not read Username"):
		said += "; give credentials in the source, or in headers"
	}
	return errors.New("git: " + said)
}
