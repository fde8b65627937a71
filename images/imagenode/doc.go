// Package imagenode manages a node's share of the cluster's images. It keeps the imported ones in sync with the
// cluster's state, reports the pulled ones to the leader (see api/imageshare), and transfers both between nodes.
//
// Resolver looks up the digest of a tag in the cluster or in its registry, on behalf of the API of any agent.
package imagenode
