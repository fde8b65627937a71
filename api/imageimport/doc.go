// Package imageimport holds what the CLI, the API and the nodes share about an import: the layers that an upload may
// omit, and the imports of callers who may only deploy to a namespace.
//
// A client asks the receiving node which layers it has, and replaces those with empty entries in the archive. The node
// considers only the blobs of imported images, which every namespace may run. It checks each entry again.
//
// A caller without image:write imports into a Share. The node wraps such an image in an index that names the share, so
// its digest differs from those of registries and of other shares. It can therefore not stand in for any other image.
package imageimport
