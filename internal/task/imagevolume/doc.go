// Package imagevolume tells from the cluster's state which allocation has the data in the VOLUME directories of a
// Compose service's image. A node passes that data on from one allocation of a slot to the next.
package imagevolume
