package gossip

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
)

// MaxTagBytes is memberlist's limit on the encoded size of a member's tags.
const MaxTagBytes = 512

// ErrTagsTooLong is wrapped by the errors of Open and UpdateTags if the tags exceed MaxTagBytes.
var ErrTagsTooLong = errors.New("tags too long")

// Tags is the metadata that a member advertises. The JSON keys are short to save space. Members ignore unknown keys, so
// fields can be added during a rolling upgrade.
type Tags struct {
	ID           string `json:"i,omitempty"` // node ID; always Config.Name
	Name         string `json:"n,omitempty"` // node name
	Datacenter   string `json:"d,omitempty"`
	Region       string `json:"r,omitempty"`
	ClusterID    string `json:"c,omitempty"` // empty until the node belongs to a cluster
	Server       bool   `json:"s,omitempty"` // has the server role
	Client       bool   `json:"w,omitempty"` // has the client role
	Version      string `json:"v,omitempty"` // agent version
	PeerAddr     string `json:"p,omitempty"` // host:port for other agents
	HTTPAddr     string `json:"h,omitempty"` // host:port of the API
	Level        int    `json:"l,omitempty"` // highest feature level that the agent supports
	Expect       int    `json:"e,omitempty"` // number of servers to wait for before bootstrapping
	Bootstrapped bool   `json:"b,omitempty"` // has a Raft log
	Epoch        string `json:"q,omitempty"` // identifies the bootstrap that a server's state descends from
	Generation   uint64 `json:"g,omitempty"` // restore generation of a server's state
	Left         bool   `json:"x,omitempty"` // is leaving gracefully; set by Leave
	Full         string `json:"f,omitempty"` // path of the data directory while its disk is nearly full
	Leads        bool   `json:"k,omitempty"` // is the Raft leader
	ACME         string `json:"a,omitempty"` // digest of a server's ACME settings

	Site          string `json:"t,omitempty"` // only members of one site form a pool; "" for the default site
	PublicAddress string `json:"y,omitempty"` // IP address for other sites; see OpenPublic
	LocalAddr     string `json:"o,omitempty"` // replaces PeerAddr within the site, if they differ
}

// encode returns the tags as JSON. If they are too long, the error names the longest field.
func (t Tags) encode() ([]byte, error) {
	b, err := json.Marshal(t)
	if err != nil {
		return nil, fmt.Errorf("encode tags: %w", err)
	}
	if len(b) <= MaxTagBytes {
		return b, nil
	}
	name, size := t.longest()
	return nil, fmt.Errorf("%w: %d bytes, limit %d; shorten %s, which has %d bytes", ErrTagsTooLong,
		len(b), MaxTagBytes, name, size)
}

func (t Tags) longest() (name string, size int) {
	v := reflect.ValueOf(t)
	for i := range v.NumField() {
		if v.Field(i).Kind() != reflect.String {
			continue
		}
		if n := len(v.Field(i).String()); n > size {
			name, size = v.Type().Field(i).Name, n
		}
	}
	return name, size
}

// wireTags is the metadata that memberlist carries for a member.
type wireTags struct {
	Tags
	// Instance is chosen at random by Open. It distinguishes a member that has left from the same member after a
	// restart. It is empty for members of earlier versions.
	Instance string `json:"u,omitempty"`
}

const instanceLen = 12

func decodeTags(meta []byte) (wireTags, error) {
	var t wireTags
	if err := json.Unmarshal(meta, &t); err != nil {
		return wireTags{}, fmt.Errorf("decode tags: %w", err)
	}
	return t, nil
}
