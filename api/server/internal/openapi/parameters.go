package openapi

import (
	"maps"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/server/internal/listing"
)

// queryParameter describes a query parameter.
type queryParameter struct {
	schema object
	doc    string
}

// queryParameters describes every query parameter of the table by name. A name means the same on all routes.
func queryParameters() map[string]queryParameter {
	all := commonParameters()
	maps.Copy(all, logParameters())
	maps.Copy(all, listParameters())
	maps.Copy(all, requestParameters())
	return all
}

// commonParameters are those that belong to no noun alone.
func commonParameters() map[string]queryParameter {
	text := object{"type": "string"}
	number := object{"type": "integer", "format": "uint64", "minimum": 0}
	flag := object{"type": "boolean"}
	return map[string]queryParameter{
		"all":          {flag, "also allocations that do not serve, or have ended"},
		"choose":       {text, "so many allocations, always the same ones for a key: 2|web"},
		"actor":        {text, "only what was done by somebody whose name has this in it"},
		"address":      {text, "address of a server's peer port, or of an agent's gossip port"},
		"command":      {text, "a JSON array of the program and its arguments"},
		"cas":          {number, "write only if this is the stored ModifyIndex; 0 if there is none"},
		"previous":     {flag, "the log of the run before the last restart"},
		"since":        {text, "only what is newer: a duration such as 5m, or a time such as 2026-01-02T15:04:05Z"},
		"consistent":   {flag, "the leader first confirms that it still leads"},
		"copies":       {number, "number of nodes that keep the image"},
		"debug":        {number, "format of a profile: 0 is binary, 1 and 2 are text"},
		"diff_tag":     {text, "compare every version with the one that has this tag"},
		"diff_version": {number, "compare every version with this one"},
		"tag":          {text, "name of a tag"},
		"version":      {number, "a version of the job; the current one without it"},
		"filter": {object{"type": "string", "maxLength": listing.MaxFilterLength},
			`only items that match an expression, such as Status == "running" and Meta.team == "x"`},
		"outbound":             {flag, "do not have the other nodes probe this one"},
		"follow":               {flag, "continue with what is new"},
		"payload":              {text, "row, or none for events that only name their rows"},
		"every":                {text, "pause between two lines, at most 1m; a line has each row that changed once"},
		"force":                {flag, "even if it is in use"},
		"no_shutdown_delay":    {flag, "have tasks get their kill signal at once"},
		"format":               {text, "json or prometheus"},
		"id":                   {text, "ID of a server"},
		"idempotency_token":    {text, "the same as the header " + api.HeaderRequestID},
		"index":                {number, "wait for something newer than this Raft index; events begin at it"},
		"limit":                {number, "maximum number of bytes"},
		"local":                {flag, "only on the agent asked"},
		"log_include_location": {flag, "not supported"},
		"log_json":             {flag, "one JSON object per line"},
		"log_level":            {text, "lowest level: trace, debug, info, warn or error"},
		"name":                 {text, "name of the image, if the archive has none"},
		"namespace":            {text, "namespace; * lists all of them"},
		"next_token":           {text, "next page: the previous answer's " + api.HeaderNextToken},
		"node_id":              {text, "ID or name of the agent that answers"},
		"server_id":            {text, "ID or name of the server that answers, or leader"},
		"node":                 {text, "ID or name of an agent"},
		"offset":               {number, "bytes to skip from the origin"},
		"origin": {object{"type": "string", "enum": []any{api.LogFromStart, api.LogFromEnd}},
			"where offset counts from"},
		"path": {text, "path of a file in the allocation's directory"},
		"per_page": {object{"type": "integer", "minimum": 0, "maximum": api.MaxPage},
			"maximum number of items on a page"},
		"plain":     {flag, "text; false for JSON, in frames as Nomad's clients read them"},
		"port":      {text, "label or number of a port of the allocation"},
		"prefix":    {text, "only items whose ID has this prefix"},
		"pretty":    {flag, "indent the answer"},
		"purge":     {flag, "delete the job once its allocations have ended"},
		"region":    {text, "refuse if this is not the agent's region"},
		"resources": {flag, "also what each task holds"},
		"reverse":   {flag, "reverse the order"},
		"seconds":   {number, "duration in seconds"},
		"source":    {text, "where the image came from, for people"},
		"stale":     {flag, "any server may answer, even without a leader"},
		"tail":      {number, "number of last lines"},
		"task":      {text, "name of a task; optional if there is only one"},
		"topic": {object{"type": "array", "items": text},
			"topics of events, such as Job, Job:web or Node:*; repeatable"},
		"tty":          {flag, "give the command a terminal"},
		"type":         {text, "stdout or stderr of a log; server or client for health"},
		"ws_handshake": {flag, "the first message is the token"},
		"wait":         {text, `longest wait with index, such as "30s" or "5m"`},
	}
}

// requestParameters are about requests from outside.
func requestParameters() map[string]queryParameter {
	text := object{"type": "string"}
	return map[string]queryParameter{
		"url":     {text, "address that is asked for, such as https://www.example.com/shop"},
		"method":  {text, "method of the request; GET if left out"},
		"header":  {text, "a header of the request, as Name: value; may be repeated"},
		"client":  {text, "address that the request comes from"},
		"service": {text, "only requests to this service"},
		"status":  {text, "only answers with this status, such as 404 or 5xx"},
	}
}

// listParameters are those of lists that the server sorts.
func listParameters() map[string]queryParameter {
	text := object{"type": "string"}
	return map[string]queryParameter{
		"sort": {text, "order by fields, each with a minus for the greatest first, such as Type,-SubmitTime; then " +
			"next_token also takes a number of items to skip"},
		"until": {text, "only older events: a duration such as 5m, or a time such as 2026-01-02T15:04:05Z"},
	}
}

// logParameters are what the routes of logs are asked by.
func logParameters() map[string]queryParameter {
	texts := object{"type": "array", "items": object{"type": "string"}}
	return map[string]queryParameter{
		"alloc": {texts, "only allocations with these IDs; repeatable"},
		"group": {object{"type": "string"}, "only allocations of this task group"},
		"match": {texts, "only lines with this text in any case, or with what a /regular expression/ matches; " +
			"repeatable: a line has them all"},
	}
}
