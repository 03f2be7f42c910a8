package sql

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/advice"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/scalar"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
)

// overload is one signature of a function or an operator. Its arguments are converted before build is called.
type overload struct {
	takes []column.Type
	build func(c *compiler, args []*expr) *expr
}

func with(build func(*compiler, []*expr) *expr, takes ...column.Type) overload {
	return overload{takes, build}
}

func fn1[A, R cell](a, result column.Type, fn func(*frame, A) (R, error)) overload {
	return with(func(c *compiler, args []*expr) *expr { return apply1(c, result, args[0], fn) }, a)
}

func fn2[A, B, R cell](a, b, result column.Type, fn func(*frame, A, B) (R, error)) overload {
	return with(func(c *compiler, args []*expr) *expr { return apply2(c, result, args[0], args[1], fn) }, a, b)
}

func fn3[A, B, C, R cell](a, b, d, result column.Type, fn func(*frame, A, B, C) (R, error)) overload {
	return with(func(c *compiler, args []*expr) *expr { return apply3(c, result, args, fn) }, a, b, d)
}

// scalar1, scalar2 and scalar3 are fn1, fn2 and fn3 for the functions of package scalar.
func scalar1[A, R cell](a, result column.Type, fn func(scalar.Memory, A) (R, error)) overload {
	return with(func(c *compiler, args []*expr) *expr { return applyScalar(c, result, args[0], fn) }, a)
}

func scalar2[A, B, R cell](a, b, result column.Type, fn func(scalar.Memory, A, B) (R, error)) overload {
	return fn2(a, b, result, func(f *frame, x A, y B) (R, error) { return fn(f, x, y) })
}

func scalar3[A, B, C, R cell](a, b, d, result column.Type, fn func(scalar.Memory, A, B, C) (R, error)) overload {
	return fn3(a, b, d, result, func(f *frame, x A, y B, z C) (R, error) { return fn(f, x, y, z) })
}

func applyScalar[A, R cell](c *compiler, t column.Type, a *expr, fn func(scalar.Memory, A) (R, error)) *expr {
	return apply1(c, t, a, func(f *frame, x A) (R, error) { return fn(f, x) })
}

// form is a function that takes several types, or any number of arguments. most is -1 for no limit.
type form struct {
	least, most int
	build       func(c *compiler, args []*expr) *expr
}

// overloads and forms have all built-in functions and operators. Of the overloads that fit equally well, the first is
// chosen. A form hides the overloads of its name, and can pass a call on to them with overloaded.
var (
	overloads = map[string][]overload{}
	forms     map[string]form
)

// An initializer cannot fill the tables, because the functions in them refer to them.
func init() {
	for _, group := range []map[string][]overload{
		mathFunctions(), textFunctions(), patternFunctions(), timeFunctions(), intervalFunctions(), calendarFunctions(),
		inetFunctions(), elementaryFunctions(), jsonFunctions(), jsonbFunctions(),
		{"header": {with((*compiler).header, text)}},
		{"string_to_array": {with((*compiler).stringToArray, text, text), with((*compiler).stringToArray, text, text, text)}},
	} {
		for name, list := range group {
			overloads[name] = append(overloads[name], list...)
		}
	}
	forms = map[string]form{
		"and":              {2, 2, func(c *compiler, a []*expr) *expr { return c.connect(0, a[0], a[1]) }},
		"or":               {2, 2, func(c *compiler, a []*expr) *expr { return c.connect(1, a[0], a[1]) }},
		"not":              {1, 1, func(c *compiler, a []*expr) *expr { return c.not(a[0]) }},
		"is null":          {1, 1, func(c *compiler, a []*expr) *expr { return c.isNull(a[0]) }},
		"is true":          {1, 1, func(c *compiler, a []*expr) *expr { return c.is(1, a[0]) }},
		"is false":         {1, 1, func(c *compiler, a []*expr) *expr { return c.is(0, a[0]) }},
		"is distinct from": {2, 2, (*compiler).distinct},
		"between":          {3, 3, (*compiler).between},
		"in":               {2, -1, (*compiler).in},
		"nullif":           {2, 2, (*compiler).nullif},
		"coalesce":         {1, -1, (*compiler).coalesce},
		"greatest":         {1, -1, func(c *compiler, a []*expr) *expr { return c.extreme(">", a) }},
		"least":            {1, -1, func(c *compiler, a []*expr) *expr { return c.extreme("<", a) }},
		"||":               {2, 2, (*compiler).concatenate},
		"concat":           {1, -1, (*compiler).concat},
		"concat_ws":        {2, -1, (*compiler).concatWith},
		"substring":        {2, 3, (*compiler).substring},
		"secret":           {1, 1, (*compiler).secret},
		"hmac":             {3, 3, (*compiler).hmac},
		"to_json":          {1, 1, (*compiler).toJSON},
		"element_at":       {2, 2, (*compiler).elementAt},
		"list_length":      {1, 1, (*compiler).listLength},
		"list_contains":    {2, 2, (*compiler).listContains},
		"list_sum":         {1, 1, (*compiler).listSum},
		"list_min":         {1, 1, func(c *compiler, a []*expr) *expr { return c.listExtreme(-1, a[0]) }},
		"list_max":         {1, 1, func(c *compiler, a []*expr) *expr { return c.listExtreme(1, a[0]) }},
		syntax.Array:       {0, -1, (*compiler).arrayOrColumn},
		syntax.Any:         {3, 3, func(c *compiler, a []*expr) *expr { return c.quantified(1, a) }},
		syntax.All:         {3, 3, func(c *compiler, a []*expr) *expr { return c.quantified(0, a) }},
		"cardinality":      {1, 1, (*compiler).listLength},
		"array_length":     {2, 2, (*compiler).arrayLength},
		"array_to_string":  {2, 2, (*compiler).arrayToString},
		"zero_like":        {1, 1, (*compiler).zeroLike},
		"as_timestamptz":   {2, 3, (*compiler).asTimestamp},

		"#>":                      {2, 2, func(c *compiler, a []*expr) *expr { return c.atPath(a[0], a[1], false) }},
		"#>>":                     {2, 2, func(c *compiler, a []*expr) *expr { return c.atPath(a[0], a[1], true) }},
		"?|":                      {2, 2, func(c *compiler, a []*expr) *expr { return c.hasNames(a[0], a[1], false) }},
		"?&":                      {2, 2, func(c *compiler, a []*expr) *expr { return c.hasNames(a[0], a[1], true) }},
		"#-":                      {2, 2, func(c *compiler, a []*expr) *expr { return c.editPath(a[0], a[1], nil, false) }},
		"jsonb_set":               {3, 4, (*compiler).setPath},
		"json_extract_path":       extractPath(jsonText, false),
		"json_extract_path_text":  extractPath(jsonText, true),
		"jsonb_extract_path":      extractPath(normalJSON, false),
		"jsonb_extract_path_text": extractPath(normalJSON, true),
	}
	maps.Copy(forms, jsonBuilders)
	for operator := range outcomes {
		forms[operator] = form{2, 2, func(c *compiler, a []*expr) *expr { return c.compare(operator, a[0], a[1]) }}
	}
}

// reserved are the functions of the first release. A configured function may have the name of any later one, and hides it.
var reserved = strings.Fields(`abs and between btrim ceil ceiling char_length coalesce concat convert_from convert_to date_trunc decode element_at
	encode extract floor greatest header ilike in json_elements json_valid least left length like list_contains list_length list_max list_min list_sum
	lower lpad ltrim md5 mod not nullif octet_length or regexp_match regexp_replace repeat replace right round rpad rtrim sha256 split_part starts_with
	strpos substr substring to_char to_date to_json to_timestamp trim trunc upper`)

// BuiltIn reports whether a configured function cannot have this name.
func BuiltIn(name string) bool { return slices.Contains(reserved, name) }

// functionNames lists the built-in functions.
func functionNames() []string {
	return slices.DeleteFunc(append(sortedKeys(overloads), sortedKeys(forms)...), syntax.IsOperator)
}

func (c *compiler) call(name string, args []*expr) *expr {
	var known []string
	for _, f := range c.functions {
		if known = append(known, f.Name); f.Name == name {
			return c.overloaded(name, []overload{{f.Takes, f.compile}}, args)
		}
	}
	if e := c.jsonOperator(name, args); e != nil {
		return e
	}
	if f, ok := forms[name]; ok {
		if len(args) < f.least || f.most >= 0 && len(args) > f.most {
			c.fail("%s does not take %d arguments", name, len(args))
		}
		return f.build(c, args)
	}
	if why := advice.Functions[name]; overloads[name] == nil && why != "" {
		c.fail("%s is not available: %s", name, why)
	} else if overloads[name] == nil {
		c.fail("unknown function %s%s", syntax.Quote(name), cmp.Or(advice.Suggest(name, append(known, functionNames()...)), advice.Unknown))
	}
	return c.overloaded(name, overloads[name], args)
}

// overloaded calls the candidate that fits the arguments best.
func (c *compiler) overloaded(name string, candidates []overload, args []*expr) *expr {
	for i := range args {
		args[i] = c.value(args[i])
	}
	o := c.best(name, candidates, args)
	for i := range args {
		args[i] = c.argument(args[i], o.takes[i])
	}
	return o.build(c, args)
}

// best returns the first of the overloads that need the least conversion.
func (c *compiler) best(name string, candidates []overload, args []*expr) overload {
	best, least := -1, 0
	for n, o := range candidates {
		cost := 0
		for i := 0; i < len(args) && len(args) == len(o.takes) && cost >= 0; i++ {
			if d := argumentCost(args[i].typ.Kind, o.takes[i].Kind); d < 0 {
				cost = -1
			} else {
				cost += d
			}
		}
		if len(args) == len(o.takes) && cost >= 0 && (best < 0 || cost < least) {
			best, least = n, cost
		}
	}
	if best < 0 {
		var given []column.Type
		var accepted []string
		for _, a := range args {
			given = append(given, a.typ)
		}
		for _, o := range candidates {
			accepted = append(accepted, signature(o.takes))
		}
		c.fail("%s does not accept %s; it takes %s. %s", name, signature(given), strings.Join(accepted, ", "), cmp.Or(advice.Arguments[name], "Convert values with ::"))
	}
	return candidates[best]
}

func signature(types []column.Type) string {
	var list []string
	for _, t := range types {
		list = append(list, TypeName(t))
	}
	return "(" + strings.Join(list, ", ") + ")"
}
