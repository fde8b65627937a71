// Package imageshare defines how nodes share the images that they have pulled.
//
// Each node regularly reports its copies to the leader, which keeps them in memory only
// (images/imageleader). The leader tells a node where to fetch an image, and which images to keep for a
// failover or a rollback. The content is transferred like that of imported images.
//
// Images are always shared by digest. For an unpinned tag, the leader records the digest (state.TagDigest), and a node
// uses it if the registry fails.
package imageshare
