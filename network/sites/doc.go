// Package sites derives the status of sites and of the paths between them, for `site list`, `health` and the UI
// alike, and chooses the relays between sites. It reads a snapshot and one server's view of the others, and uses
// neither a clock nor the network.
package sites
