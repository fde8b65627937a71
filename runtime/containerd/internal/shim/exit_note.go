package shim

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"
)

// ExitNoteDirEnv is the environment variable in which the daemon passes the directory of exit notes to its shims.
const ExitNoteDirEnv = "DROVER_EXITS"

// ExitNote records how a container exited, because containerd 2.x forgets an exit that happened while it was down.
// There is one small file per container, in a directory that is emptied at boot. The shim writes the files, and the
// driver reads and removes them.
type ExitNote struct {
	Code uint32
	At   time.Time
	OOM  bool // one of its processes was OOM-killed
}

// WriteExitNote atomically stores the note of a container.
func WriteExitNote(dir, container string, n ExitNote) error {
	b, err := json.Marshal(n)
	if err != nil {
		return err
	}
	tmp := dir + "/." + container // the shim does without path/filepath
	if err := os.WriteFile(tmp, b, 0o600); err != nil {
		return fmt.Errorf("write exit note: %w", err)
	}
	if err := os.Rename(tmp, dir+"/"+container); err != nil {
		return fmt.Errorf("write exit note: %w", err)
	}
	return nil
}

// ReadExitNote returns the note of a container. ok is false if there is none.
func ReadExitNote(dir, container string) (n ExitNote, ok bool, err error) {
	b, err := os.ReadFile(dir + "/" + container)
	if errors.Is(err, fs.ErrNotExist) {
		return n, false, nil
	}
	if err == nil {
		err = json.Unmarshal(b, &n)
	}
	if err != nil {
		return n, false, fmt.Errorf("read exit note of container %s: %w", container, err)
	}
	return n, true, nil
}

// RemoveExitNote deletes the note of a container, if there is one.
func RemoveExitNote(dir, container string) error {
	if err := os.Remove(dir + "/" + container); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove exit note: %w", err)
	}
	return nil
}
