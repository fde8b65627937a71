package machineid

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/atomicfile"
)

// Machine describes a host. Fields that cannot be read are empty.
type Machine struct {
	ID       string // digest of /etc/machine-id, which is confidential
	Hardware string // digest of the firmware's system UUID, which hypervisors change in a clone
	Hostname string
	BootID   string
	PeerAddr string
	MAC      string   // of the interface that has PeerAddr
	MACs     []string `json:"-"` // of all interfaces
}

// Read describes this host, whose agent advertises peerAddr.
func Read(peerAddr, bootID string) Machine {
	m := Machine{
		ID: digest("/etc/machine-id"), Hardware: digest("/sys/class/dmi/id/product_uuid"),
		BootID: bootID, PeerAddr: peerAddr,
	}
	m.Hostname, _ = os.Hostname()

	host, _, _ := net.SplitHostPort(peerAddr)
	advertised := func(a net.Addr) bool { return strings.HasPrefix(a.String(), host+"/") }
	links, _ := net.Interfaces()
	for _, link := range links {
		m.MACs = append(m.MACs, link.HardwareAddr.String())
		if addrs, _ := link.Addrs(); slices.ContainsFunc(addrs, advertised) {
			m.MAC = link.HardwareAddr.String()
		}
	}
	return m
}

func digest(path string) string {
	data, _ := os.ReadFile(path)
	text := strings.ToLower(strings.TrimSpace(string(data)))
	if text == "" {
		return ""
	}
	return fmt.Sprintf("%.16x", sha256.Sum256([]byte("drover "+text)))
}

// Difference returns what shows that m is another machine than old, or "". A new address, host name, network card or
// machine ID alone does not.
func (m Machine) Difference(old Machine) string {
	differ := func(a, b string) bool { return a != "" && b != "" && a != b }
	moved := m.PeerAddr != old.PeerAddr
	otherCard := m.LacksCardOf(old)

	// A locally administered address may be random at each boot.
	mac, err := net.ParseMAC(old.MAC)
	cardIdentifies := err == nil && mac[0]&2 == 0 && m.Hardware == ""
	mayBeCloned := moved && otherCard && m.BootID != old.BootID

	switch {
	case differ(m.Hardware, old.Hardware):
		return "system UUID"
	case differ(m.ID, old.ID) && (moved || otherCard):
		return "machine ID"
	case mayBeCloned && (cardIdentifies || differ(m.Hostname, old.Hostname)):
		return "MAC address"
	}
	return ""
}

// LacksCardOf reports whether old had a MAC address that m does not have.
func (m Machine) LacksCardOf(old Machine) bool {
	return old.MAC != "" && !slices.Contains(m.MACs, old.MAC)
}

const recordFile = "machine.json"

// Record is what a data directory knows about its machine.
type Record struct {
	NodeID string
	Owner  Machine // the machine on which the node last started

	Refused *Machine `json:",omitempty"` // a machine on which the directory is a copy
	Reason  string   `json:",omitempty"` // why
	Adopted bool     `json:",omitempty"` // an operator lets that machine replace the node
}

// Load reads the record of a data directory. It is empty if there is none.
func Load(dir string) (r Record, err error) {
	path := filepath.Join(dir, recordFile)
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	}
	if err != nil {
		return r, err
	}

	if err := json.Unmarshal(data, &r); err != nil {
		return r, fmt.Errorf("%s is corrupt; delete it unless this machine is a clone: %w", path, err)
	}
	return r, nil
}

// Save writes the record of a data directory.
func (r Record) Save(dir string) error {
	data, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return atomicfile.Write(filepath.Join(dir, recordFile), data, atomicfile.Options{Sync: true})
}

// Adopt lets the machine that was refused use the data directory from the agent's next start on.
func Adopt(dir string) error {
	r, err := Load(dir)
	if err != nil {
		return err
	}
	if r.Refused == nil {
		return fmt.Errorf("no agent has refused %s as a copy: run this command on the machine that has the copy", dir)
	}

	r.Adopted = true
	return r.Save(dir)
}
