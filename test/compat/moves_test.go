//go:build e2e

package compat

import (
	"go/token"
	"go/types"
	"reflect"
	"strings"
)

// groups has the folders below internal whose packages the releases up to 0.5.0 had directly in internal.
var groups = map[string]string{
	"change":   "control filememo merged pathmask period permit recast refill remedy removal",
	"client":   "awsapi awskeys httpretry iceberg iceberg/catalog kafkaconn oauth pgconnect pulsarconn tlsfiles",
	"format":   "arrowmsg avrofile binenc deltaschema deltavector traceparent",
	"objstore": "asof preflight",
	"process":  "bufpool extsort flow guard handover liveness notice readmem retry scratch vnet",
	"table":    "infer shortname tablecopy tabledef topicname",
	"text":     "plural termtext",
}

// formerPaths maps the paths of those packages to their paths in the recordings. Other modules cannot import an internal
// package, so its path is not part of the API. The names of its types and their JSON fields are still compared.
var formerPaths = func() map[string]string {
	paths := map[string]string{}
	for group, names := range groups {
		for name := range strings.FieldsSeq(names) {
			paths["internal/"+group+"/"+name] = "internal/" + name
		}
	}
	return paths
}()

// followMoves gives the packages that a recording has imported their current paths. Package types has no setter for a path.
func followMoves(imports map[string]*types.Package) {
	for current, former := range formerPaths {
		if p := imports[module+"/"+former]; p != nil {
			path := reflect.ValueOf(p).Elem().FieldByName("path")
			reflect.NewAt(path.Type(), path.Addr().UnsafePointer()).Elem().SetString(module + "/" + current)
		}
	}
}

// standardAliases returns the imports with which to start reading a recording. Since Go 1.27, json.RawMessage is an alias
// of jsontext.Value, also for the programs that were written against a release. The recordings have the former type.
func standardAliases() map[string]*types.Package {
	jsontext, json := types.NewPackage("encoding/json/jsontext", "jsontext"), types.NewPackage("encoding/json", "json")
	value := types.NewNamed(types.NewTypeName(token.NoPos, jsontext, "Value", nil), types.NewSlice(types.Typ[types.Byte]), nil)
	jsontext.Scope().Insert(value.Obj())
	json.Scope().Insert(types.NewTypeName(token.NoPos, json, "RawMessage", value))
	return map[string]*types.Package{json.Path(): json, jsontext.Path(): jsontext}
}
