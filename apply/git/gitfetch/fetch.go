package gitfetch

import (
	"bytes"
	"cmp"
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"time"
)

// Command is the subcommand that makes the agent's binary call Main.
const Command = "git-fetch"

// Limits of a checkout.
const (
	MaxSize  = 64 << 20 // bytes of content
	MaxFiles = 10_000   // files, links and directories
)

const (
	headTimeout   = 30 * time.Second
	fetchTimeout  = 5 * time.Minute
	maxCredential = 64 << 10
)

// Errors of Head and Fetch. Any error but ErrRejected may go away without a new commit.
var (
	// ErrRejected means that the commit cannot be checked out: the path is missing or too large, or it contains a
	// submodule, an LFS file or a link to the outside.
	ErrRejected = errors.New("cannot check out the commit")
	// ErrNoBranch means that the repository lacks the branch.
	ErrNoBranch = errors.New("no such branch")
	// ErrHostKeyChanged means that the SSH server presents another key than the pinned one.
	ErrHostKeyChanged = errors.New("the SSH host key has changed")
)

// Remote is a repository and the credentials for it.
type Remote struct {
	URL      string
	Insecure bool // allows git:// and http://

	SSHKey  string // private key, from NewDeployKey
	HostKey string // from ScanHostKey

	Username string // for HTTP and HTTPS; the default is "git", which forges accept with a token
	Password string
	CACert   string // PEM certificates of a private CA
}

// Check returns an error if the URL is invalid or the credentials do not suit it.
func (r Remote) Check() error {
	u, err := ParseURL(r.URL, r.Insecure)
	if err != nil {
		return err
	}

	isHTTP := u.Scheme == "https" || u.Scheme == "http"
	switch {
	case max(len(r.SSHKey), len(r.HostKey), len(r.CACert)) > maxCredential:
		return fmt.Errorf("a key or CA certificate is larger than %d KiB", maxCredential>>10)
	case !isPlainText(r.Username) || !isPlainText(r.Password):
		return fmt.Errorf("the user name and the password must each be one line of at most %d bytes", maxLength)
	case r.Password != "" && !isHTTP:
		return errors.New("a password requires an https:// URL")
	case r.CACert != "" && !x509.NewCertPool().AppendCertsFromPEM([]byte(r.CACert)):
		return errors.New("the CA certificate is not in PEM format")
	case u.Scheme == "ssh":
		_, err = parseHostKey(r.HostKey)
	}
	return err
}

// Checkout is a directory of a commit.
type Checkout struct {
	Tree  string // Git's hash of the directory
	Files []byte // a tar archive of its content
}

// request is the input of the process. It has either a Branch or a Commit.
type request struct {
	Remote
	Branch                  string
	Commit, Path, KnownTree string
}

// response is the first line of the output of the process. The files follow it.
type response struct {
	Hash               string // of the commit or the tree
	Error              string
	Rejected, NoBranch bool
}

// Head returns the ID of the newest commit of a branch.
func Head(ctx context.Context, r Remote, branch string) (string, error) {
	if err := CheckBranch(branch); err != nil {
		return "", err
	}
	commit, _, err := call(ctx, headTimeout, request{Remote: r, Branch: branch})
	return commit, err
}

// Fetch returns a directory of a commit. If the directory's hash is knownTree, the result has no files. With
// ErrRejected, the result has the hash if that is known.
func Fetch(ctx context.Context, r Remote, commit, path, knownTree string) (Checkout, error) {
	path, err := CleanPath(path)
	if err != nil {
		return Checkout{}, err
	}
	if !validCommit.MatchString(commit) {
		return Checkout{}, fmt.Errorf("invalid commit ID %.100q", commit)
	}

	tree, files, err := call(ctx, fetchTimeout, request{Remote: r, Commit: commit, Path: path, KnownTree: knownTree})
	if len(files) == 0 {
		files = nil
	}
	return Checkout{Tree: tree, Files: files}, err
}

// call runs the process for one request.
func call(ctx context.Context, timeout time.Duration, req request) (hash string, files []byte, err error) {
	if err := req.Check(); err != nil {
		return "", nil, err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("git did not finish within %s", timeout))
	defer cancel()

	output, err := runProcess(ctx, req)
	if err != nil {
		return "", nil, err
	}
	line, files, _ := bytes.Cut(output, []byte("\n"))
	var res response
	if err := json.Unmarshal(line, &res); err != nil {
		return "", nil, fmt.Errorf("read the result of git: %w", err)
	}

	u, _ := ParseURL(req.URL, req.Insecure) // checked above
	switch {
	case res.Error == "":
		return res.Hash, files, nil
	case res.Rejected:
		return res.Hash, nil, fmt.Errorf("%w: %s", ErrRejected, res.Error)
	case res.NoBranch:
		return "", nil, fmt.Errorf("%w: %s", ErrNoBranch, res.Error)
	case u.Scheme == "ssh":
		err = checkHostKey(ctx, u, req.HostKey)
	}
	return "", nil, cmp.Or(err, errors.New(res.Error))
}
