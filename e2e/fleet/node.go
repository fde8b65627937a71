package fleet

import (
	"crypto/sha256"
	"fmt"
	"uuid"

	"github.com/drover-io/drover/state"
)

// Racks is the number of values of the node attribute ${meta.rack}. It is even, so that the racks split in half.
const Racks = 20

// The resources that one allocation reserves. See Job.
const (
	allocCPU      = 10 // MHz
	allocMemoryMB = 10
	allocDiskMB   = 10
)

// Plan describes the simulated nodes.
type Plan struct {
	Nodes  int
	Allocs int // the nodes together have capacity for 1.5 times this many allocations
	MTU    int // MTU of the nodes' links; 0 disables the pod network

	Health bool // nodes report running allocations as healthy
}

// Node returns the i-th node. Sizes are mixed, each half of the racks has half of the capacity, and the IDs are the
// same in every run.
func (p Plan) Node(i int) *state.Node {
	sum := sha256.Sum256(fmt.Appendf(nil, "simulated node %d", i))
	rack := i % Racks
	// Each pair of racks, one from each half, has the same node size.
	quarters := []int{2, 3, 4, 5, 6}[rack/2%5] // size in quarters of the average node
	capacity := max(1, (p.Allocs*3/2+p.Nodes-1)/p.Nodes*quarters/4)
	addr := fmt.Sprintf("10.%d.%d.%d", 64+i>>16, i>>8&255, i&255) // never listened on or dialed
	return &state.Node{
		ID: uuid.UUID(sum[:16]).String(), Name: fmt.Sprintf("node-%05d", i), Datacenter: "dc1", NodePool: "default",
		Region:   "global",
		PeerAddr: addr + ":4647", HTTPAddr: addr + ":4646", HostIP: addr,
		Attributes: map[string]string{"kernel.name": "linux", "cpu.arch": "amd64", "os.name": "simulated",
			"driver.fake": "1"},
		Meta:    map[string]string{"rack": rackName(rack)},
		Drivers: map[string]state.DriverInfo{"fake": {Detected: true, Healthy: true}},
		Resources: state.NodeResources{
			CPU: capacity * allocCPU, MemoryMB: capacity * allocMemoryMB, DiskMB: capacity * allocDiskMB,
			MinDynamicPort: 20000,
			MaxDynamicPort: 32000,
		},
		Level: state.MaxLevel, Boot: 1, BootID: "simulated", MTU: p.MTU,
	}
}

func rackName(rack int) string { return fmt.Sprintf("r%02d", rack) }
