package exec

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/runtime"
)

// defaultPath is the PATH of a task whose environment has none.
const defaultPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// findCommand returns the path of a program. A name with a slash is resolved from the working directory, and then from
// the task's local directory. Other names are searched in the local directory, the working directory and the PATH of
// env.
func findCommand(command, dir, local string, env []string) (string, error) {
	path, _, err := searchCommand(command, dir, local, env)
	if err != nil {
		return "", fmt.Errorf("%w: %w", err, runtime.ErrNotRetryable)
	}
	return path, nil
}

// searchCommand implements findCommand. notExecutable is set if a file was found but cannot be executed.
func searchCommand(command, dir, local string, env []string) (path string, notExecutable, err error) {
	var dirs, search []string
	if filepath.IsAbs(command) {
		dirs = []string{""}
	} else {
		for _, p := range []string{local, dir} {
			if p != "" && p != "/" {
				dirs = append(dirs, p)
			}
		}
		if strings.Contains(command, "/") {
			slices.Reverse(dirs)
		} else {
			search = searchPath(env)
			dirs = append(dirs, search...)
		}
	}
	for _, base := range dirs {
		path := filepath.Join(base, command)
		err := checkExecutable(path)
		if err == nil {
			return path, nil, nil
		}
		if notExecutable == nil && !errors.Is(err, fs.ErrNotExist) {
			notExecutable = err
		}
	}
	switch {
	case notExecutable != nil:
		return "", notExecutable, fmt.Errorf("command %q: %w", command, notExecutable)
	case filepath.IsAbs(command):
		return "", nil, fmt.Errorf("command %q does not exist", command)
	case len(search) > 0:
		return "", nil, fmt.Errorf("command %q not found in the task's directories or its PATH %s", command,
			strings.Join(search, ":"))
	}
	return "", nil, fmt.Errorf("command %q not found in the task's directories", command)
}

func searchPath(env []string) []string {
	for _, e := range env {
		if path, ok := strings.CutPrefix(e, "PATH="); ok {
			return slices.DeleteFunc(filepath.SplitList(path), func(s string) bool { return !filepath.IsAbs(s) })
		}
	}
	return nil
}

func checkExecutable(path string) error {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return err
	case info.IsDir():
		return fmt.Errorf("%s is a directory", path)
	case !info.Mode().IsRegular():
		return fmt.Errorf("%s is not a regular file", path)
	case info.Mode()&0o111 == 0:
		return fmt.Errorf("%s is not executable (mode %s); run chmod +x on it", path, info.Mode())
	}
	if err := unix.Access(path, unix.X_OK); err != nil {
		return fmt.Errorf("%s is not executable by this user (mode %s)", path, info.Mode())
	}
	return nil
}
