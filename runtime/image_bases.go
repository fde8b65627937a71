package runtime

import "context"

type importBasesKey struct{}

// WithImportBases names the imported images, by digest, whose content an import into a share may refer to without
// uploading it. With any other image, the importer could copy what belongs to another namespace.
func WithImportBases(ctx context.Context, digests map[string]bool) context.Context {
	return context.WithValue(ctx, importBasesKey{}, digests)
}

// IsImportBase reports whether WithImportBases has named an image.
func IsImportBase(ctx context.Context, digest string) bool {
	digests, _ := ctx.Value(importBasesKey{}).(map[string]bool) // without them, the archive must be complete
	return digests[digest]
}
