package containerd

import (
	"context"
	"strconv"
	"strings"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/daemonerr"
)

// lowestTCPPort returns the lowest TCP port among an image's ExposedPorts, such as "80/tcp", or 0.
func lowestTCPPort(exposed map[string]struct{}) (lowest uint16) {
	for text := range exposed {
		n, err := strconv.ParseUint(strings.TrimSuffix(strings.ToLower(text), "/tcp"), 10, 16)
		if lower := lowest == 0 || uint16(n) < lowest; err == nil && n > 0 && lower {
			lowest = uint16(n)
		}
	}
	return lowest
}

// exposedPort returns the Started.ExposedPort of an existing container.
func exposedPort(ctx context.Context, s *session, id string) (uint16, error) {
	c, err := s.ContainerService().Get(ctx, id)
	if err != nil {
		return 0, daemonerr.Wrap(err, "look up container %s", id)
	}

	port, _ := strconv.ParseUint(c.Labels[runtime.LabelExposedPort], 10, 16) // older agents set no label
	return uint16(port), nil
}
