package gitapply

import (
	"archive/tar"
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/archive"
	"github.com/drover-io/drover/internal/capped"
	"github.com/drover-io/drover/internal/subprocess"
)

// Paths in the child's root directory.
const (
	// checkoutDir contains the files, in a directory with the stack's name, which is the default name of a Compose
	// project. At the top level, a stack named media would take the nodes' /media for a part of its project.
	checkoutDir = "/checkout"
	socketPath  = "/api.sock"
	tempDir     = "/tmp"
)

const (
	maxMemory   = 1 << 30
	maxOutput   = 16 << 10
	maxMessage  = 4 << 10
	maxWarnings = 20
	mountFlags  = unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC
)

// Serve runs the child of Run and returns its exit code. It calls apply once the process is confined, with the files in
// the working directory. apply prints to out, which becomes the Output of the result.
func Serve(apply func(req Request, out io.Writer) Result) int {
	req, err := enter(bufio.NewReader(os.Stdin))
	if err != nil {
		fmt.Fprintln(os.Stderr, strings.ReplaceAll(err.Error(), "\n", "; "))
		return 1
	}

	out := capped.Tail(maxOutput)
	res := apply(req, out)
	res.Output, res.Error = out.String(), shorten(res.Error)
	res.Warnings = res.Warnings[:min(len(res.Warnings), maxWarnings)]
	for i, warning := range res.Warnings {
		res.Warnings[i] = shorten(warning)
	}

	if err := json.NewEncoder(os.Stdout).Encode(res); err != nil {
		return 1
	}
	return 0
}

func shorten(text string) string {
	if len(text) <= maxMessage {
		return text
	}
	return capped.Text(text, maxMessage) + "…"
}

// enter reads the request and its files, and confines the process.
func enter(stdin *bufio.Reader) (req Request, err error) {
	if !subprocess.InSandbox() {
		return req, fmt.Errorf("drover %s is an internal command that only the agent runs", Command)
	}
	header, err := stdin.ReadBytes('\n')
	if err == nil {
		err = json.Unmarshal(header, &req)
	}
	if err != nil {
		return req, fmt.Errorf("read request: %w", err)
	}

	unix.Umask(0o022)
	if err := capped.LimitMemory(maxMemory); err != nil {
		return req, err
	}
	if err := changeRoot(req.Socket); err != nil {
		return req, fmt.Errorf("create a sandbox: %w", err)
	}
	dir := path.Join(checkoutDir, req.Stack)
	if err := extract(stdin, dir); err != nil {
		return req, fmt.Errorf("unpack the files: %w", err)
	}
	subprocess.ExitWithAgent(stdin)

	if err := unix.Mount("", "/", "", unix.MS_REMOUNT|unix.MS_RDONLY|mountFlags, ""); err != nil {
		return req, fmt.Errorf("make the files read-only: %w", err)
	}
	req.Socket = socketPath
	// With a home directory, a path such as ~/data is outside the project, as on any other machine.
	return req, errors.Join(os.Setenv("HOME", "/nonexistent"), os.Chdir(dir), subprocess.DropPrivileges())
}

// changeRoot moves the process to a new tmpfs that has only the socket and a temporary directory.
func changeRoot(socket string) error {
	// The tmpfs may hide the path of the socket.
	fd, err := unix.Open(socket, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open %s: %w", socket, err)
	}
	defer unix.Close(fd)

	const root = subprocess.SandboxDir
	if err := unix.Mount("tmpfs", root, "tmpfs", mountFlags, "mode=0755"); err != nil {
		return fmt.Errorf("%w: mount a tmpfs at %s: %w", subprocess.ErrNoSandbox, root, err)
	}
	return errors.Join(
		os.WriteFile(root+socketPath, nil, 0o600),
		unix.Mount(fmt.Sprintf("/proc/self/fd/%d", fd), root+socketPath, "", unix.MS_BIND, ""),
		os.Mkdir(root+tempDir, 0o755),
		unix.Mount("tmpfs", root+tempDir, "tmpfs", mountFlags, "size=16m,nr_inodes=1024"),
		unix.Chroot(root),
		os.Chdir("/"),
	)
}

// extract unpacks a tar archive into a new directory. It reads no further than the end of the archive.
func extract(r io.Reader, dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()

	x := archive.Extractor{Root: root, Perm: func(mode fs.FileMode) fs.FileMode {
		if mode.IsDir() {
			return 0o755
		}
		return 0o644 | mode&0o111
	}}
	return archive.Walk(tar.NewReader(r), x.Extract)
}
