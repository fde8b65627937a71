package runtime

import (
	"context"
	"encoding/base64"
	"fmt"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/runtime/internal/safefs"
	"github.com/drover-io/drover/state"
)

// payloadSteps write the payload of a dispatch where its tasks want it: anew for each start, whatever the
// last one left.
func payloadSteps(dir string, job *state.Job, tasks []state.Task) []Step {
	var out []Step
	for _, t := range tasks {
		if t.DispatchPayload != nil && job.Payload != "" {
			out = append(out, Step{Name: "payload of the dispatch", Task: t.Name, Ensure: func(context.Context) error {
				return writePayload(filepath.Join(dir, t.Name, localName), t.DispatchPayload, job.Payload)
			}})
		}
	}
	return out
}

func writePayload(dir string, to *state.DispatchPayload, payload string) error {
	path, err := to.Path()
	if err != nil {
		return err
	}
	data, err := base64.StdEncoding.DecodeString(payload)
	if err != nil {
		return err
	}
	for i, c := range path {
		if c == '/' {
			if err := safefs.Mkdir(dir, path[:i], 0o777); err != nil {
				return fmt.Errorf("make directory %s: %w", path[:i], err)
			}
		}
	}
	f, err := safefs.Open(dir, path, unix.O_CREAT|unix.O_WRONLY|unix.O_TRUNC, 0o644)
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	if _, err := f.Write(data); err != nil {
		_ = f.Close() // the first error counts
		return err
	}
	return f.Close()
}
