// Package images manages a node's share of the images that were imported into the cluster. It keeps the local image
// store in sync with the cluster's state and transfers images between nodes.
package images
