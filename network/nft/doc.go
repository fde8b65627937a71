// Package nft is a netlink client for nftables and conntrack.
//
// It encodes messages, rules and sets. Package network decides which rules to write.
//
// Existing Go libraries can neither declare maps that the nft program can read, nor read verdict maps. Rules are built
// as the kernel sees them, from expressions that load, compare and act. `nft --debug=netlink list ruleset` prints them
// in that form.
package nft
