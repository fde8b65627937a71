package node

import (
	"github.com/drover-io/drover/runtime"
)

// addVolumeBackend registers the backend that mounts the volumes of a type. It must be called before the runner is
// opened.
func (c *Client) addVolumeBackend(volumeType string, backend runtime.VolumeBackend) {
	if c.volumeBackends == nil {
		c.volumeBackends = map[string]runtime.VolumeBackend{}
	}
	c.volumeBackends[volumeType] = backend
}
