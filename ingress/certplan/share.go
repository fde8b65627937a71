package certplan

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

const (
	// certificateShare limits the certificates of a namespace for which Snapshot.HasShares is true.
	certificateShare = 1000
	// A namespace gets guaranteedCertificates even if the cluster has state.MaxCertificates.
	guaranteedCertificates = 100
	// maxListedOverLimit is how many of a namespace's names beyond these limits get a row that reports them.
	maxListedOverLimit = 100
)

// certificateUsage counts the certificates of each namespace.
type certificateUsage struct {
	snap  *state.Snapshot
	total int
	used  map[string]int
}

func (u *certificateUsage) add(namespace string) {
	u.total++
	u.used[namespace]++
}

// remaining returns how many more certificates a namespace can get.
func (u *certificateUsage) remaining(namespace string) int {
	free := state.MaxCertificates - u.total
	if u.snap.HasShares(namespace) {
		free = min(free, certificateShare-u.used[namespace])
	}
	return max(0, free, guaranteedCertificates-u.used[namespace])
}

func withinLimit(c *state.Certificate) bool {
	return c.Service != "" && cause.OfSkippedOrder(c.SkipCause, c.Skipped) != cause.OverLimit
}

// limitCertificates marks or removes the new names in wanted that exceed a limit, and returns their number. Names that
// were accepted earlier keep their certificates.
func limitCertificates(snap *state.Snapshot, wanted map[string]state.CertificateWish, date int64) (left int) {
	usage, added := certificateUsage{snap: snap, used: map[string]int{}}, maps.Clone(wanted)
	for c := range snap.Certificates() {
		_, stillWanted := wanted[c.Host]
		switch {
		case c.API:
			delete(added, c.Host)
		case stillWanted && withinLimit(c), validCertificate(snap, c.Host, date) != nil:
			delete(added, c.Host)
			usage.add(c.Namespace)
		}
	}

	listed := map[string]int{}
	for _, host := range slices.Sorted(maps.Keys(added)) {
		w := wanted[host]
		if w.Service == state.ServiceConfigured || usage.remaining(w.Namespace) > 0 {
			usage.add(w.Namespace)
			continue
		}

		left++
		listed[w.Namespace]++
		w.Skipped, w.SkipCause = state.SkippedOverLimit, cause.OverLimit
		wanted[host] = w
		if listed[w.Namespace] > maxListedOverLimit {
			delete(wanted, host)
		}
	}
	return left
}

// limitWarnings returns a warning if a namespace has too few certificates left for the given names.
func (o Options) limitWarnings(snap *state.Snapshot, namespace string, names []string) []string {
	if len(names) == 0 {
		return nil
	}
	usage, held := certificateUsage{snap: snap, used: map[string]int{}}, map[string]bool{}
	for c := range snap.Certificates() {
		if !c.API && (withinLimit(c) || c.Issued != nil) {
			usage.add(c.Namespace)
			held[c.Host] = true
		}
	}

	names = slices.Compact(slices.Sorted(slices.Values(names)))
	added := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		_, parent, _ := strings.Cut(name, ".")
		wildcard := "*." + parent
		_, requested := slices.BinarySearch(names, wildcard)
		covered := name != wildcard && o.UsesDNS(wildcard) && (requested || held[wildcard])
		return held[name] || covered
	})
	free := usage.remaining(namespace)
	if len(added) <= free {
		return nil
	}
	return []string{fmt.Sprintf("ingress: %d of the job's names, such as %s, get no certificate: %s (%d); "+
		"remove hosts, or use a wildcard", len(added)-free, added[free], state.SkippedOverLimit,
		usage.used[namespace]+free)}
}
