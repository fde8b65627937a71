package nomad

import (
	"errors"
	"net/http"
	"strconv"

	"github.com/drover-io/drover/api"
)

func putVariable(x *exchange) (any, error) {
	req, err := decodeObject(x)
	if err != nil {
		return nil, err
	}
	if namespace := req.text("Namespace"); namespace != "" && !x.query.Has("namespace") {
		x.query.Set("namespace", namespace)
	}
	var out api.Variable
	if err := x.call("variable.put", x.id(), x.query, req, &out); err != nil {
		return variableConflict(x, err)
	}
	return out, nil
}

func deleteVariable(x *exchange) (any, error) {
	var out api.WriteResponse
	err := x.call("variable.delete", x.id(), x.query, nil, &out)
	if errors.Is(err, api.ErrNotFound) {
		if cas := x.query.Get("cas"); cas == "" || cas == "0" {
			return out, nil // deleting is idempotent in Nomad
		}
		err = api.ErrConflict
	}
	if err != nil {
		return variableConflict(x, err)
	}
	return out, nil
}

// variableConflict responds to a failed check-and-set with the stored variable, which Nomad's clients decode. It has
// only what the caller may read. Other errors are returned.
func variableConflict(x *exchange, cause error) (any, error) {
	if !errors.Is(cause, api.ErrConflict) || !x.query.Has("cas") {
		return nil, cause
	}
	stored := api.Variable{VariableMetadata: api.VariableMetadata{Namespace: x.namespace(), Path: x.id()}}
	err := x.lookup("variable.read", x.id(), inNamespace(x.namespace()), &stored)
	if errors.Is(err, api.ErrForbidden) {
		var versions []api.VariableMetadata
		err = x.lookup("variable.history", x.id(), inNamespace(x.namespace()), &versions)
		if len(versions) > 0 {
			stored.VariableMetadata = versions[0]
		}
	}
	if err != nil && !errors.Is(err, api.ErrNotFound) && !errors.Is(err, api.ErrForbidden) {
		return nil, err
	}
	if strconv.FormatUint(stored.ModifyIndex, 10) == x.query.Get("cas") {
		// The index was not the problem. With status 409 the client would decode the message as a variable.
		if stored.Lock != nil {
			return nil, api.NewError(codeLocked, "", "%s", cause)
		}
		return nil, api.NewError(api.CodeInvalid, "", "%s", cause)
	}
	x.status = http.StatusConflict
	return stored, nil
}
