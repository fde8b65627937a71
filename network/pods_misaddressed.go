package network

import (
	"errors"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"
)

// Misaddressed returns the allocation IDs of the pods that have another pod's link, or whose address another pod has or
// claims. AddPod repairs such a pod. A link that is merely missing does not count, because Run restores it.
func (n *Network) Misaddressed() (allocIDs []string, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()

	links, err := n.host.LinkList()
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return nil, fmt.Errorf("list the machine's links: %w", err)
	}
	names, exists := map[int]string{}, map[string]bool{}
	for _, l := range links {
		if name := l.Attrs().Name; podLinkName.MatchString(name) {
			names[l.Attrs().Index], exists[name] = name, true
		}
	}

	claims := map[int]int{}
	for _, p := range n.pods {
		claims[p.Slot]++
	}

	var errs []error
	for _, p := range n.localPods() {
		if !pinned(n.Netns(p.AllocID)) {
			continue
		}
		attached, err := hostEnds(n.Netns(p.AllocID), names)
		if err != nil {
			errs = append(errs, fmt.Errorf("list the links of allocation %s: %w", p.AllocID, err))
			continue
		}

		own := n.cfg.podLink(p.Slot)
		conflict := len(attached) > 0 || exists[own] || claims[p.Slot] > 1
		if conflict && !slices.Contains(attached, own) {
			allocIDs = append(allocIDs, p.AllocID)
		}
	}
	return allocIDs, errors.Join(errs...)
}

// hostEnds returns the pod links that lead into the namespace at path. names holds all pod links by index.
func hostEnds(path string, names map[int]string) (ends []string, err error) {
	ns, err := openNamespace(path)
	if err != nil {
		return nil, err
	}
	defer ns.close()

	links, err := ns.LinkList()
	for _, l := range links {
		if name, ok := names[l.Attrs().ParentIndex]; ok && l.Type() == "veth" {
			ends = append(ends, name)
		}
	}
	return ends, err
}
