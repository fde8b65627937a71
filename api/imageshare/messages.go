package imageshare

import "time"

const (
	// EveryTenant in ImageCopy.Tenants means that the image was pulled without a job's credentials.
	EveryTenant = "*"
	// MaxCopies limits the copies in one report.
	MaxCopies = 1000
	// MaxLayers limits the layers of all copies in one report.
	MaxLayers = 500
	// ClaimTTL is how long the other nodes of a site wait for a node that does not renew its claim to fetch an image.
	ClaimTTL = 8 * time.Second
	// MinInterval is the time between a node's reports in a small cluster.
	MinInterval = 2 * time.Second
)

// ImageCopy is a pulled image on a node, for the node's platform.
type ImageCopy struct {
	ID        string   // see ID
	MediaType string   // of the index or manifest
	RootSize  int64    // bytes of the index or manifest
	Size      int64    // bytes of all blobs
	Tenants   []string // those for which it is verified
	Key       string   // see BlobAlias
	Partial   bool     // blobs are missing, so it is no source for other nodes
	Tag       string   `json:",omitempty"` // the ID of the fully qualified tag, if it was pulled by one
	Digest    string   `json:",omitempty"` // set with Tag
	Layers    []string `json:",omitempty"` // the IDs of the digests of the layers that other images may reuse
}

// CopyReport lists all copies on a node.
type CopyReport struct {
	NodeID    string
	ClusterID string
	Copies    []ImageCopy
	Room      int64    // bytes of the largest spare copy that the node accepts
	Failed    []string // IDs of the spare copies that it recently failed to fetch
}

// CopyOrders is the response to a CopyReport.
type CopyOrders struct {
	Interval   time.Duration // until the next report
	Incomplete bool          // a new leader is waiting for reports, so the previous orders remain valid
	Keep       []string      // IDs of the copies to protect from garbage collection
	Fetch      []ImageUse    // spare copies to fetch
	Pull       []PullOrder   // images that no node has
	First      []FirstCopy   `json:",omitempty"` // the same, for jobs without allocations
}

// PullOrder makes a node pull an image with the credentials of one of its tasks.
type PullOrder struct {
	Name          string // see Name
	AllocID, Task string
}

// ImageUse is an image as one tenant uses it.
type ImageUse struct {
	Name   string // see Name
	Tenant string
	Layer  LayerUse `json:",omitzero"` // only in a SourceQuery
}

// LayerUse narrows a query to one layer of an image, which may come from any image that has it.
type LayerUse struct {
	ID     string // see ImageCopy.Layers
	Public bool   // every tenant may use the pulled image, so the layer must not come from a private one
}

// ClaimAction changes a node's claim to fetch an image for its site.
type ClaimAction string

// The claim actions. The zero value leaves the claim unchanged.
const (
	Acquire ClaimAction = "acquire" // also renews a claim
	Release ClaimAction = "release"
)

// SourceQuery asks where a node can fetch an image.
type SourceQuery struct {
	NodeID    string
	ClusterID string
	Use       ImageUse
	Claim     ClaimAction
	Tag       *TagQuery `json:",omitempty"` // set if Use.Name is a tag; the response then has only Pinned
}

// ImageSources is the response to a SourceQuery.
type ImageSources struct {
	Holders    []CopyHolder // best first
	Claimant   string       // ID of another node that is fetching the image for the site
	Incomplete bool         // a new leader is waiting for reports, so there may be more holders
	Pinned     string       `json:",omitempty"` // the image to use if the registry does not deliver the tag
}

// CopyHolder is a node with a copy that the tenant may use.
type CopyHolder struct {
	NodeID string
	Name   string
	Addr   string    // of the peer listener
	Remote bool      // in another site
	Copy   ImageCopy // Tenants has only the grant that the recipient gets
}
