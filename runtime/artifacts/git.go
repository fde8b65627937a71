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
	"github.com/drover-io/drover/state/sources"
)

// clone clones a Git repository with its submodules.
func clone(s sources.Source, d order) error {
	if _, err := exec.LookPath("git"); err != nil {
		return permanentf("git is not installed on this node; install it, or download an archive of the repository " +
			"instead")
	}
	if d.Guard != nil {
		return permanentf(`the job's namespace may not use the host network, so git must use the allocation's: set ` +
			`network { mode = "bridge" }, and give the agent no proxy on loopback; or download an archive instead`)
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
	remote := *s.URL
	if remote.Scheme != "ssh" {
		remote.User = nil // credentials go in the environment, which other users cannot read
	}
	cloner := g
	if remote.Scheme == "file" {
		path, err := d.LocalFiles.Resolve(remote.Path)
		if err != nil {
			return explainLocal(err)
		}
		remote = url.URL{Scheme: "file", Path: path}
		cloner = git{env: append(slices.Clone(g.env), "GIT_ALLOW_PROTOCOL=file")}
	}
	if err := cloner.run(append(args, "--", remote.String(), treeDir)...); err != nil {
		return err
	}
	if s.Ref != "" && s.Depth == 0 {
		if err := g.run("-C", treeDir, "checkout", "--quiet", s.Ref, "--"); err != nil {
			return err
		}
	}
	if _, err := os.Lstat(filepath.Join(treeDir, ".gitmodules")); err != nil {
		return nil
	}
	return g.run("-C", treeDir, "submodule", "--quiet", "update", "--init", "--recursive")
}

type git struct{ env []string }

// newGit prepares git's environment. All configuration is passed in variables or in files in the download directory.
func newGit(s sources.Source, d order) (git, error) {
	home, err := filepath.Abs(scratchDir)
	if err != nil {
		return git{}, err
	}
	// Allow cloning a local repository that belongs to another user.
	err = os.WriteFile(filepath.Join(home, ".gitconfig"), []byte("[safe]\n\tdirectory = *\n"), 0o600)
	if err != nil {
		return git{}, err
	}
	ssh := "ssh -o BatchMode=yes"
	if s.SSHKey != "" {
		key, err := base64.StdEncoding.DecodeString(s.SSHKey)
		if err != nil {
			return git{}, permanentf("sshkey is not valid base64; use base64encode(file(\"key\"))")
		}
		if err := os.WriteFile(filepath.Join(home, "key"), key, 0o600); err != nil {
			return git{}, err
		}
		ssh += " -o IdentitiesOnly=yes -i " + filepath.Join(home, "key")
	}
	env := append(os.Environ(), "HOME="+home, "TMPDIR="+home, "GIT_TERMINAL_PROMPT=0", "GIT_SSH_COMMAND="+ssh,
		"LC_ALL=C", "GIT_ALLOW_PROTOCOL=http:https:ssh:git") // no file: a submodule could name any path on the node
	if d.Insecure {
		env = append(env, "GIT_SSL_NO_VERIFY=1")
	}
	return git{env: append(env, headerEnv(s.URL, d)...)}, nil
}

// headerEnv returns the variables that make git send the headers and credentials to the source's server only.
func headerEnv(u *url.URL, d order) []string {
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

// maxGitOutput is the number of trailing bytes of git's output that an error quotes.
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
	output := strings.TrimSpace(out.String())
	if out.Truncated() {
		output = "… " + strings.ToValidUTF8(output, "")
	}
	if output == "" {
		output = err.Error()
	}
	switch {
	case strings.Contains(output, "Host key verification failed"):
		output += "; add the server's key to /etc/ssh/ssh_known_hosts on the nodes"
	case strings.Contains(output, "could not read Username"):
		output += "; set credentials in the source URL or in headers"
	}
	return errors.New("git: " + output)
}
