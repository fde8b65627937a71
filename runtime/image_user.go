package runtime

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/state"
)

// ImageUser says on whose behalf a task uses its image. The zero value may use every cached image.
type ImageUser struct {
	// Tenant identifies the namespace; a namespace that is deleted and created again is another tenant.
	Tenant string
	// Inherited is set if the namespace used the image before nodes recorded who had pulled what.
	Inherited bool
}

func (r *record) imageUser(t *state.Task) ImageUser {
	if r.Images == nil {
		return ImageUser{Tenant: r.Alloc.Namespace, Inherited: true}
	}
	image, _ := t.Config["image"].(string)
	user := ImageUser{Tenant: r.Alloc.Namespace, Inherited: slices.Contains(r.Images.Inherited, image)}
	if r.Images.NamespaceIndex != 0 {
		user.Tenant = fmt.Sprintf("%s/%d", user.Tenant, r.Images.NamespaceIndex)
	}
	return user
}
