package containerd

import (
	"context"
	"encoding/json"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/pkg/oci"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/daemonerr"
)

const (
	// healthAnnotation holds the command of the image's HEALTHCHECK as JSON. The container keeps it, because its
	// image's name may later refer to another image.
	healthAnnotation = "io.drover.healthcheck"
	// maxHealthCommand is the length from which the kernel rejects an argument.
	maxHealthCommand = 128 << 10
)

// withHealthCommand records the command of the image's HEALTHCHECK. skipped means that Docker would run it, but no
// probe does.
func withHealthCommand(img client.Image, skipped bool, warn func(string)) oci.SpecOpts {
	return func(ctx context.Context, c oci.Client, container *containers.Container, s *oci.Spec) error {
		desc, err := img.Config(ctx)
		if err != nil {
			return err
		}
		config, err := content.ReadBlob(ctx, img.ContentStore(), desc)
		if err != nil {
			return err
		}

		command := healthCommand(config)
		if command != nil && skipped {
			warn("the image's HEALTHCHECK does not run; to run it, add `healthcheck: {}` to the Compose service, " +
				"or a probe with from_image to the task")
		}

		text, err := json.Marshal(command)
		if err != nil || command == nil || len(text) > maxHealthCommand {
			return err
		}
		return oci.WithAnnotations(map[string]string{healthAnnotation: string(text)})(ctx, c, container, s)
	}
}

// healthCommand returns the HEALTHCHECK of an image's configuration, or nil if it has no valid one.
func healthCommand(config []byte) []string {
	var image struct {
		Config struct {
			Healthcheck struct{ Test []string }
			Shell       []string
		}
	}
	if json.Unmarshal(config, &image) != nil || len(image.Config.Healthcheck.Test) < 2 {
		return nil
	}

	shell := image.Config.Shell
	if len(shell) == 0 {
		shell = []string{"/bin/sh", "-c"}
	}
	switch test := image.Config.Healthcheck.Test; test[0] {
	case "CMD":
		return test[1:]
	case "CMD-SHELL":
		return append(shell, test[1:]...)
	}
	return nil
}

// HealthCommand returns the command of the HEALTHCHECK in a running task's image, or nil if it has none.
func (d *Driver) HealthCommand(ctx context.Context, id runtime.TaskID) (command []string, err error) {
	text, err := d.annotation(ctx, id, healthAnnotation)
	if text != "" {
		err = json.Unmarshal([]byte(text), &command)
	}
	return command, err
}

// annotation returns an annotation of a task's container, or "".
func (d *Driver) annotation(ctx context.Context, id runtime.TaskID, key string) (string, error) {
	s, ctx, err := d.session(ctx)
	if err != nil {
		return "", err
	}
	container, err := s.LoadContainer(ctx, containerID(id))
	if err != nil {
		return "", daemonerr.Wrap(err, "look up container %s", containerID(id))
	}
	spec, err := container.Spec(ctx)
	if err != nil {
		return "", daemonerr.Wrap(err, "look up container %s", containerID(id))
	}
	return spec.Annotations[key], nil
}
