package state

import "github.com/drover-io/drover/internal/sizeof"

// JobBytes estimates the memory of a namespace's jobs. It reads all their versions and sources.
func (s *Snapshot) JobBytes(namespace string) (n int) {
	for j := range s.JobsByPrefix(namespace, "") {
		for _, v := range s.JobVersions(namespace, j.ID) {
			n += sizeof.Value(v) + sizeof.Value(s.Submission(namespace, v.ID, v.Version))
		}
	}
	return n
}
