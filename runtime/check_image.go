package runtime

import (
	"context"
	"errors"
)

// healthCommander is implemented by drivers whose images can define a health check.
type healthCommander interface {
	// HealthCommand returns the command of the HEALTHCHECK in a running task's image, or nil if it has none.
	HealthCommand(ctx context.Context, id TaskID) ([]string, error)
}

// ImageHealthCommand returns the command of a probe with from_image.
func (r *Runner) ImageHealthCommand(ctx context.Context, allocID, task string) (command []string, err error) {
	_, t, err := r.runningTask(allocID, task)
	if err != nil {
		return nil, err
	}

	if driver, ok := t.driver.driver.(healthCommander); ok {
		command, err = driver.HealthCommand(ctx, t.id)
	}
	if err == nil && len(command) == 0 {
		err = errors.New("the task's image defines none; give the health check a command")
	}
	return command, err
}
