package api

import (
	"context"
	"net/url"
	"reflect"

	"github.com/drover-io/drover/internal/imageimport"
)

func imageLayersRoute() Route {
	return Route{
		Name: "image.layers", Method: put, Path: "/v1/images/layers",
		Capability: CapImageWrite, Where: AtNode, Retry: true, Concurrency: 16,
		Query:   []string{"name", "node", "namespace_limit"},
		Request: reflect.TypeFor[imageimport.Question](), Response: reflect.TypeFor[imageimport.Answer](),
		Doc: "find the layers that an import may omit, because imported images on the node have them",
	}
}

// StoredImageLayers asks the node that would receive an import which layers the upload may omit.
func (c *Client) StoredImageLayers(
	ctx context.Context, req ImageImportRequest, layers []imageimport.Layer,
) (*imageimport.Answer, error) {
	x := apiCall{route: "image.layers", query: url.Values{}, body: imageimport.Question{Layers: layers}}
	for name, v := range map[string]string{"name": req.Name, "node": req.NodeID} {
		if v != "" {
			x.query.Set(name, v)
		}
	}
	return callInto[imageimport.Answer](ctx, c, x)
}
