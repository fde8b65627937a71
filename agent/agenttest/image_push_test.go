package agenttest

import (
	"crypto/sha256"
	"fmt"

	"github.com/drover-io/drover/state"
)

// pushImage moves a tag to a build in the simulated registry of every machine. It returns the image as TAG@DIGEST.
func (c *Cluster) pushImage(tag, build string) string {
	ref, err := state.ParseImage(tag)
	if err != nil {
		c.t.Fatal(err)
	}

	digest := fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(build)))
	for _, n := range c.Nodes {
		n.Machine.Publish(ref.Name, digest)
	}
	return tag + "@" + digest
}
