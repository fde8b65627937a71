package values

import (
	"errors"
	"fmt"

	"github.com/zclconf/go-cty/cty"
)

// FromHCL converts an HCL value to a plain value: nil, bool, string, *big.Float, []any or map[string]any.
func FromHCL(v cty.Value) (any, error) {
	ty := v.Type()
	switch {
	case !v.IsKnown():
		return nil, errors.New("must not depend on an unknown value")
	case v.IsNull():
		return nil, nil
	case ty == cty.String:
		return v.AsString(), nil
	case ty == cty.Bool:
		return v.True(), nil
	case ty == cty.Number:
		return v.AsBigFloat(), nil
	case ty.IsListType() || ty.IsSetType() || ty.IsTupleType():
		list := make([]any, 0, v.LengthInt())
		for it := v.ElementIterator(); it.Next(); {
			_, e := it.Element()
			p, err := FromHCL(e)
			if err != nil {
				return nil, err
			}
			list = append(list, p)
		}
		return list, nil
	case ty.IsMapType() || ty.IsObjectType():
		m := make(map[string]any, v.LengthInt())
		for it := v.ElementIterator(); it.Next(); {
			k, e := it.Element()
			p, err := FromHCL(e)
			if err != nil {
				return nil, err
			}
			m[k.AsString()] = p
		}
		return m, nil
	}
	return nil, fmt.Errorf("must not be a %s", ty.FriendlyName())
}
