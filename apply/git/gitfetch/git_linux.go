package gitfetch

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"os/exec"
	"strings"

	"github.com/drover-io/drover/internal/capped"
	"github.com/drover-io/drover/internal/subprocess"
)

const (
	workTree   = subprocess.SandboxDir + "/tree"
	maxListing = 4 << 20
	maxMessage = 500 // trailing bytes of git's output that an error quotes

	gitConfig = `[credential]
	helper = store
[core]
	hooksPath = /dev/null
	bigFileThreshold = 8m
[fetch]
	unpackLimit = 1
[pack]
	threads = 1
[maintenance]
	auto = false
[gc]
	auto = 0
`
	sshCommand = "ssh -F /dev/null -i " + subprocess.SandboxDir + "/key -o IdentitiesOnly=yes -o BatchMode=yes " +
		"-o ConnectTimeout=15 -o StrictHostKeyChecking=yes -o HostKeyAlias=pinned -o UpdateHostKeys=no " +
		"-o CheckHostIP=no -o GlobalKnownHostsFile=/dev/null -o UserKnownHostsFile=" +
		subprocess.SandboxDir + "/known_hosts"
)

// rejection and missingBranch become ErrRejected and ErrNoBranch in the agent.
type (
	rejection     struct{ error }
	missingBranch struct{ error }
)

func rejectf(format string, args ...any) error { return rejection{fmt.Errorf(format, args...)} }

// git runs commands for one remote, inside the sandbox.
type git struct {
	remote Remote
	env    []string
}

// newGit writes the configuration and the credentials to the working directory.
func newGit(r Remote) (git, error) {
	if _, err := exec.LookPath("git"); err != nil {
		return git{}, errors.New("git is not installed; install it on all servers")
	}
	u, err := ParseURL(r.URL, r.Insecure)
	if err != nil {
		return git{}, err
	}

	// The server may redirect to HTTPS, but not from HTTPS to another protocol.
	env := append(os.Environ(), "HOME="+subprocess.SandboxDir, "TMPDIR="+subprocess.SandboxDir,
		"LC_ALL=C", "GIT_CONFIG_NOSYSTEM=1",
		"GIT_TERMINAL_PROMPT=0", "GIT_LITERAL_PATHSPECS=1", "GIT_ALLOW_PROTOCOL=https:"+u.Scheme,
		"GIT_SSH_COMMAND="+sshCommand)
	files := map[string]string{".gitconfig": gitConfig}
	if u.Scheme == "ssh" {
		if _, err := exec.LookPath("ssh"); err != nil {
			return git{}, errors.New("ssh is not installed; install the OpenSSH client on all servers")
		}
		key, err := parseHostKey(r.HostKey)
		if err != nil {
			return git{}, err
		}
		files["key"], files["known_hosts"] = r.SSHKey, "pinned "+formatKey(key)+"\n"
	}
	if r.Password != "" { // unlike a header, a stored credential does not follow a redirect to another host
		login := url.URL{Scheme: u.Scheme, Host: u.Host, User: url.UserPassword(cmp.Or(r.Username, "git"), r.Password)}
		files[".git-credentials"] = login.String() + "\n"
	}
	if r.CACert != "" {
		files["ca.pem"] = r.CACert
		env = append(env, "GIT_SSL_CAINFO="+subprocess.SandboxDir+"/ca.pem")
	}

	for name, content := range files {
		if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
			return git{}, err
		}
	}
	return git{remote: r, env: env}, nil
}

// closingWriter fails once its buffer is full, which closes the pipe of a command and so ends it.
type closingWriter struct{ buffer *capped.Buffer }

func (w closingWriter) Write(p []byte) (int, error) {
	if w.buffer.Truncated() {
		return 0, io.ErrShortWrite
	}
	return w.buffer.Write(p)
}

// run runs git and returns its standard output. It stops git after maxListing bytes, because a few trees that repeat
// each other can list billions of files.
func (g git) run(args ...string) (string, error) {
	stdout, stderr := capped.Head(maxListing), capped.Tail(maxListing)
	cmd := exec.Command("git", args...)
	cmd.Env, cmd.Stdout, cmd.Stderr = g.env, closingWriter{stdout}, stderr
	err := cmd.Run()
	if err == nil || stdout.Truncated() {
		return stdout.String(), nil
	}
	if isFull() {
		return "", rejectf("the download exceeds %d MiB or %d files; use a smaller directory, or enable partial "+
			"clones on the server (uploadpack.allowFilter and uploadpack.allowAnySHA1InWant)",
			maxDownload>>20, MaxFiles)
	}

	message := strings.Join(strings.Fields(stderr.String()), " ")
	if g.remote.Password != "" { // the server can quote it
		message = strings.ReplaceAll(message, g.remote.Password, "…")
	}
	if len(message) > maxMessage {
		message = "… " + message[len(message)-maxMessage:]
	}
	return "", errors.New("git: " + cmp.Or(strings.ToValidUTF8(message, ""), err.Error()))
}

// head returns the commit of a branch.
func (g git) head(branch string) (string, error) {
	ref := "refs/heads/" + branch

	// Git 2.46 has deprecated --heads for --branches. Without either, a forge also sends all tags and pull requests.
	onlyBranches := "--branches"
	if _, err := g.run("ls-remote", onlyBranches, "--get-url", "--", g.remote.URL); err != nil { // contacts no server
		onlyBranches = "--heads"
	}
	out, err := g.run("ls-remote", onlyBranches, "--", g.remote.URL, ref)
	if err != nil {
		return "", err
	}

	for line := range strings.Lines(out) { // the pattern also matches the end of longer names
		if commit, ok := strings.CutSuffix(line, "\t"+ref+"\n"); ok && validCommit.MatchString(commit) {
			return commit, nil
		}
	}
	return "", missingBranch{fmt.Errorf("the repository has no branch %q; push it, or follow another", branch)}
}

// checkOut writes a directory of a commit to workTree, unless its hash is knownTree. It returns the hash.
func (g git) checkOut(commit, dir, knownTree string) (string, error) {
	if err := g.fetchTrees(commit); err != nil {
		return "", err
	}
	tree, err := g.treeOf(commit, dir)
	if err != nil || tree == knownTree {
		return tree, err
	}

	listing, err := g.run("ls-tree", "-r", "-t", "-z", tree)
	if err != nil {
		return tree, err
	}
	if err := checkListing(listing); err != nil {
		return tree, err
	}

	if err := os.Mkdir(workTree, 0o755); err != nil {
		return tree, err
	}
	// This downloads the content of the files.
	if _, err := g.run("--work-tree", workTree, "read-tree", "--reset", "-u", tree); err != nil {
		return tree, err
	}
	return tree, checkFiles()
}

// fetchTrees downloads the directories of a commit, and its files only if the server cannot omit them.
func (g git) fetchTrees(commit string) error {
	format := "sha1" // the default depends on the version of git
	if len(commit) == 64 {
		format = "sha256"
	}

	for _, args := range [][]string{
		{"init", "--quiet", "--template=", "--object-format=" + format},
		{"remote", "add", "--", "origin", g.remote.URL},
		{"fetch", "--quiet", "--depth=1", "--filter=blob:none", "--no-tags", "origin", commit},
	} {
		if _, err := g.run(args...); err != nil {
			return err
		}
	}
	return nil
}

// treeOf returns the hash of a directory of a commit.
func (g git) treeOf(commit, dir string) (string, error) {
	if dir == "." {
		out, err := g.run("rev-parse", "--verify", commit+"^{tree}")
		return strings.TrimSpace(out), err
	}

	out, err := g.run("ls-tree", "-z", commit, "--", dir)
	if err != nil {
		return "", err
	}
	entry := strings.Fields(out) // mode, type, hash and name
	switch {
	case len(entry) < 4:
		return "", rejectf("the directory %q does not exist", dir)
	case entry[1] != "tree":
		return "", rejectf("%q is a file, link or submodule; the path must be a directory", dir)
	}
	return entry[2], nil
}
