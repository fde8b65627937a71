package state

import (
	"fmt"
	"iter"

	"github.com/drover-io/drover/state/feature"
)

// ImageCheck is what a registry last reported for a tag that jobs of a namespace have pinned. It is written only when
// it changes. From level 7 on.
type ImageCheck struct {
	Namespace string
	Tag       string // as in ImageRef.Name
	Digest    string `json:",omitempty"` // "" until a check has succeeded
	Since     int64  `json:",omitempty"` // cluster time at which Digest was first seen
	// Older lists the other digests that jobs had before the check. A digest that was pinned later may be newer.
	Older []string `json:",omitempty"`

	Error        string `json:",omitempty"` // why the last check failed
	FailingSince int64  `json:",omitempty"` // cluster time
	Announced    int64  `json:",omitempty"` // cluster time of the last notification that included the tag
	// Refusals holds, by job ID, why an automatic update to Digest was refused.
	Refusals map[string]string `json:",omitempty"`

	CreateIndex uint64
	ModifyIndex uint64
}

// NewerImage is an image of a job whose tag has moved, or could not be checked. It is derived on reads.
type NewerImage struct {
	Namespace string
	JobID     string
	Image     string // the tag, as the job names it
	Digest    string // in the job
	Newest    string `json:",omitempty"` // in the registry; "" if no newer image is known
	Since     int64  `json:",omitempty"` // when Newest was first seen, in nanoseconds since the Unix epoch
	Error     string `json:",omitempty"` // why the last check failed

	// The other fields are set only with NewerImagesAuto.
	UpdateAt int64  `json:",omitempty"` // the earliest time of the automatic update; 0 if there will be none
	Tried    bool   `json:",omitempty"` // the job has had Newest before, so there will be none
	Refusal  string `json:",omitempty"` // why the cluster has refused the automatic update
}

func imageCheckTable() tableSpec[ImageCheck] {
	return tableSpec[ImageCheck]{
		name: "image-checks", key: func(c *ImageCheck) string { return rowKey(c.Namespace, c.Tag) },
		backup:   backupPlain,
		indexes:  func(c *ImageCheck) (*uint64, *uint64) { return &c.CreateIndex, &c.ModifyIndex },
		commands: []commandKind{command[RecordImageChecks]()},
		times:    func(c *ImageCheck) []int64 { return []int64{c.Since, c.FailingSince, c.Announced} },
	}
}

// ImageCheck returns the row of a tag in a namespace, or nil.
func (s *Snapshot) ImageCheck(namespace, tag string) *ImageCheck {
	return tableOf[ImageCheck](s).get(rowKey(namespace, tag))
}

// ImageChecks yields all rows, sorted by namespace and tag.
func (s *Snapshot) ImageChecks() iter.Seq[*ImageCheck] { return tableOf[ImageCheck](s).all() }

// RecordImageChecks stores and deletes rows of ImageCheck.
type RecordImageChecks struct {
	Term   uint64
	Put    []ImageCheck `json:",omitempty"`
	Delete []ImageCheck `json:",omitempty"` // only their keys are read
	Jobs   []JobKey     `json:",omitempty"` // the jobs whose newer images change; their watchers are notified
	Time   int64
}

func (c RecordImageChecks) info() commandInfo {
	return commandInfo{kind: "RecordImageChecks", level: feature.NewerImages, at: c.Time, leader: true, term: c.Term}
}

func (c RecordImageChecks) apply(t *tx) (any, error) {
	table := tableOf[ImageCheck](t.next)
	for _, row := range c.Put {
		if row.Tag == "" || (row.Digest != "" && !ValidDigest(row.Digest)) {
			return nil, fmt.Errorf("record the check of an image: the tag or the digest is invalid: %w", ErrInvalid)
		}
		table.put(t, &row)
	}

	for _, row := range c.Delete {
		if key := table.key(&row); table.get(key) != nil {
			table.remove(t, key)
		}
	}

	for _, k := range c.Jobs {
		if j := t.next.Job(k.Namespace, k.ID); j != nil {
			t.putJob(new(*j))
		}
	}
	return Done{Index: t.index}, nil
}
