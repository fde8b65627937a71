package api

import (
	"context"
	"net/url"
	"reflect"
	"slices"

	"github.com/drover-io/drover/api/imageimport"
	"github.com/drover-io/drover/state"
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
	return c.askAboutLayers(ctx, req, imageimport.Question{Layers: layers})
}

// ImagesInTheWay returns the old builds that must be removed before an import fits into its namespace's limit. It fails
// with ErrTooLarge if removing all of them is not enough.
func (c *Client) ImagesInTheWay(
	ctx context.Context, req ImageImportRequest, layers []imageimport.Layer,
) ([]*state.Image, error) {
	old, _, err := readInto[[]*state.Image](ctx, c, "image.unused", "", QueryOptions{},
		url.Values{"expendable": {"true"}})
	if err != nil {
		return nil, err
	}

	q := imageimport.Question{Layers: layers}
	for _, img := range old {
		q.Expendable = append(q.Expendable, img.Digest)
	}
	answer, err := c.askAboutLayers(ctx, req, q)
	if err != nil {
		return nil, err
	}

	stays := func(img *state.Image) bool { return !slices.Contains(answer.Remove, img.Digest) }
	return slices.DeleteFunc(old, stays), nil
}

func (c *Client) askAboutLayers(
	ctx context.Context, req ImageImportRequest, q imageimport.Question,
) (*imageimport.Answer, error) {
	x := apiCall{route: "image.layers", query: url.Values{}, body: q}
	for name, v := range map[string]string{"name": req.Name, "node": req.NodeID} {
		if v != "" {
			x.query.Set(name, v)
		}
	}
	return callInto[imageimport.Answer](ctx, c, x)
}
