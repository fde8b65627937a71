package containerd

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/pkg/oci"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
)

const (
	// healthAnnotation holds the image's HEALTHCHECK as JSON. The container keeps it, because its
	// image's name may later refer to another image.
	healthAnnotation = "io.drover.healthcheck"
	// maxHealthCommand is the length from which the kernel rejects an argument.
	maxHealthCommand = 128 << 10
	// healthTooLong replaces a longer check, which would otherwise count as absent and pass.
	healthTooLong = "too long"
)

// withImageCheck records the image's HEALTHCHECK.
func withImageCheck(img client.Image) oci.SpecOpts {
	return func(ctx context.Context, c oci.Client, container *containers.Container, s *oci.Spec) error {
		desc, err := img.Config(ctx)
		if err != nil {
			return err
		}
		config, err := content.ReadBlob(ctx, img.ContentStore(), desc)
		if err != nil {
			return err
		}

		text, err := encodeImageCheck(parseImageCheck(config))
		if err != nil || text == "" {
			return err
		}
		return oci.WithAnnotations(map[string]string{healthAnnotation: text})(ctx, c, container, s)
	}
}

// encodeImageCheck returns the value of healthAnnotation, or "" if there is no check.
func encodeImageCheck(check runtime.ImageCheck) (string, error) {
	text, err := json.Marshal(check)
	switch {
	case err != nil || check.Command == nil:
		return "", err
	case len(text) > maxHealthCommand:
		return healthTooLong, nil
	}
	return string(text), nil
}

func decodeImageCheck(text string) (check runtime.ImageCheck, err error) {
	if text == healthTooLong {
		return check, errors.New("its command exceeds 128 KiB; move it into a script in the image")
	}
	if text != "" {
		err = json.Unmarshal([]byte(text), &check)
	}
	return check, err
}

// parseImageCheck returns the HEALTHCHECK of an image's configuration. It has no command unless it is valid.
func parseImageCheck(config []byte) runtime.ImageCheck {
	var image struct {
		Config struct {
			Healthcheck struct {
				runtime.ImageCheck
				Test []string
			}
			Shell []string
		}
	}
	if json.Unmarshal(config, &image) != nil || len(image.Config.Healthcheck.Test) < 2 {
		return runtime.ImageCheck{}
	}

	shell := image.Config.Shell
	if len(shell) == 0 {
		shell = []string{"/bin/sh", "-c"}
	}
	check := image.Config.Healthcheck.ImageCheck
	switch test := image.Config.Healthcheck.Test; test[0] {
	case "CMD":
		check.Command = test[1:]
	case "CMD-SHELL":
		check.Command = append(shell, test[1:]...)
	default:
		check.Command = nil
	}
	return check
}

// ImageCheck returns the HEALTHCHECK of a running task's image.
func (d *Driver) ImageCheck(ctx context.Context, id runtime.TaskID) (check runtime.ImageCheck, err error) {
	text, err := d.annotation(ctx, id, healthAnnotation)
	if err != nil {
		return check, err
	}
	return decodeImageCheck(text)
}

// annotation returns an annotation of a task's container, or "".
func (d *Driver) annotation(ctx context.Context, id runtime.TaskID, key string) (string, error) {
	s, ctx, err := d.session(ctx)
	if err != nil {
		return "", err
	}
	container, err := s.LoadContainer(ctx, containerID(id))
	if err != nil {
		return "", images.WrapDaemonError(err, "look up container %s", containerID(id))
	}
	spec, err := container.Spec(ctx)
	if err != nil {
		return "", images.WrapDaemonError(err, "look up container %s", containerID(id))
	}
	return spec.Annotations[key], nil
}
