package gitfetch

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/capped"
	"github.com/drover-io/drover/internal/subprocess"
)

const (
	// maxDownload is the size of the tmpfs. A server without partial clones sends all files of the commit.
	maxDownload = 256 << 20
	maxMemory   = 512 << 20 // of each process
	// maxArchive leaves room for the headers of files with long names.
	maxArchive = MaxSize + MaxFiles<<11
)

func runProcess(ctx context.Context, req request) ([]byte, error) {
	input, err := json.Marshal(req)
	if err != nil {
		return nil, err
	}

	p := subprocess.Sandbox{
		Args: []string{Command}, Env: subprocess.DownloadEnvironment(), Input: input, MaxOutput: 2 * maxArchive,
	}
	res, err := p.Run(ctx)
	switch {
	case err != nil && len(res.Stderr) > 0:
		return nil, fmt.Errorf("run git: %w: %s", err, bytes.TrimSpace(res.Stderr))
	case err != nil:
		return nil, fmt.Errorf("run git: %w", err)
	case res.Truncated:
		return nil, errors.New("run git: the output is too large")
	}
	return res.Stdout, nil
}

// Main runs the process that Head and Fetch start, and returns its exit code.
func Main() int {
	if err := serve(os.Stdin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

func serve(stdin io.Reader, stdout io.Writer) error {
	if !subprocess.InSandbox() {
		return fmt.Errorf("drover %s is an internal command that only the agent runs", Command)
	}
	var req request
	if err := json.NewDecoder(stdin).Decode(&req); err != nil {
		return fmt.Errorf("read request: %w", err)
	}
	subprocess.ExitWithAgent(stdin)

	if err := confine(); err != nil {
		return err
	}
	g, err := newGit(req.Remote)
	if err != nil {
		return err
	}

	var res response
	if req.Branch != "" {
		res.Hash, err = g.head(req.Branch)
	} else {
		res.Hash, err = g.checkOut(req.Commit, req.Path, req.KnownTree)
	}
	if err != nil {
		res.Error = err.Error()
		res.Rejected, res.NoBranch = errors.As(err, new(rejection)), errors.As(err, new(missingBranch))
	}
	if err := json.NewEncoder(stdout).Encode(res); err != nil {
		return err
	}

	if res.Error != "" || req.Branch != "" || res.Hash == req.KnownTree {
		return nil
	}
	return writeArchive(stdout)
}

// confine limits the process to a tmpfs, which becomes its working directory.
func confine() error {
	unix.Umask(0o022)
	if err := capped.LimitMemory(maxMemory); err != nil {
		return err
	}

	options := fmt.Sprintf("size=%d,nr_inodes=%d,mode=0700,uid=%d", maxDownload, 2*MaxFiles, subprocess.Nobody)
	err := unix.Mount("tmpfs", subprocess.SandboxDir, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, options)
	if err != nil {
		return fmt.Errorf("%w: mount a tmpfs at %s: %w", subprocess.ErrNoSandbox, subprocess.SandboxDir, err)
	}
	return subprocess.EnterSandbox()
}

// isFull reports whether the tmpfs has run out of space or inodes.
func isFull() bool {
	var stat unix.Statfs_t
	return unix.Statfs(subprocess.SandboxDir, &stat) == nil && (stat.Bavail < 256 || stat.Ffree < 16)
}
