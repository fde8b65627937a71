package containerd

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/containerd/v2/pkg/oci"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
)

// tcpPorts returns the TCP ports among an image's ExposedPorts, such as "80/tcp", in ascending order.
func tcpPorts(exposed iter.Seq[string]) (ports []uint16) {
	for text := range exposed {
		if n, err := strconv.ParseUint(strings.TrimSuffix(strings.ToLower(text), "/tcp"), 10, 16); err == nil && n > 0 {
			ports = append(ports, uint16(n))
		}
	}
	slices.Sort(ports)
	return ports
}

// lowestTCPPort returns the first of tcpPorts, or 0.
func lowestTCPPort(exposed map[string]struct{}) uint16 {
	return cmp.Or(tcpPorts(maps.Keys(exposed))...)
}

// exposedAnnotation lists the ExposedPorts of a container's image, separated by spaces.
const exposedAnnotation = "io.drover.exposed-ports"

// withExposedPorts records an image's TCP ports. A large range is cut off.
func withExposedPorts(exposed map[string]struct{}) oci.SpecOpts {
	const maxPorts = 256
	ports := tcpPorts(maps.Keys(exposed))
	text := strings.Trim(fmt.Sprint(ports[:min(len(ports), maxPorts)]), "[]")
	return oci.WithAnnotations(map[string]string{exposedAnnotation: text})
}

// ExposedPorts returns the TCP ports that the image of a running task exposes.
func (d *Driver) ExposedPorts(ctx context.Context, id runtime.TaskID) ([]uint16, error) {
	text, err := d.annotation(ctx, id, exposedAnnotation)
	return tcpPorts(strings.FieldsSeq(text)), err
}

// exposedPort returns the Started.ExposedPort of an existing container.
func exposedPort(ctx context.Context, s *session, id string) (uint16, error) {
	c, err := s.ContainerService().Get(ctx, id)
	if err != nil {
		return 0, images.WrapDaemonError(err, "look up container %s", id)
	}

	port, _ := strconv.ParseUint(c.Labels[runtime.LabelExposedPort], 10, 16) // older agents set no label
	return uint16(port), nil
}
