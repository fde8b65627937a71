// Package imagevolume decides what happens to the data in the VOLUME directories of images.
//
// Keep gives a service with one replica a volume for each. Other tasks have a directory in their allocation, which a
// Compose service passes on to its next allocation on the node. The package tells from the cluster's state which
// allocation has such directories. All functions are pure.
package imagevolume
