package syntax

const (
	perRecord     = "is not supported: a row must depend on its own record only; "
	acrossRecords = perRecord + "use a query on the sink, or combine the record's own elements: " +
		"(select sum((i ->> 'qty')::int) from json_array_elements(items) as i)"
	tryIt = perRecord + "filter with where, or try a query on a few records with `twgd sql --last`"

	joins = "joins are not supported between streams or tables; join the elements of a list (from orders, json_array_elements(items) as i), " +
		"or a file that is declared in lookups (from orders as o left join countries as c on c.code = o.country)"
	subqueries = "a subquery in an expression reads only the record's own lists, as in (select count(*) from json_array_elements(items)); " +
		"to read a file that is declared in lookups, use left join … on"
	outerJoins = "is not supported: every row must come from a record; start with the stream, and use left join"
	setOfRows  = "is not supported; combine the conditions in one where, with and, or and not"
)

// unsupported explains the parts of SQL that the dialect leaves out, by their first word.
var unsupported = map[string]string{
	"group": "group by " + acrossRecords, "having": "having " + acrossRecords,
	"order": "order by " + perRecord + "sort when you query the sink",
	"limit": "limit " + tryIt, "offset": "offset " + tryIt, "fetch": "fetch " + tryIt,
	"tablesample": "tablesample is not supported; sample with a condition such as __kafka_offset % 100 = 0",
	"distinct":    "distinct " + perRecord + "drop repeated records with the stream's dedup, or keep one row for each key with keep: latest in the sink",
	"over":        window, "window": window, "qualify": window,
	"right": "right join " + outerJoins, "full": "full join " + outerJoins,
	"natural": "natural join is not supported; name the key with on or using",
	"join":    joins, "left": joins, "inner": joins, "cross": joins,
	"lateral":   "lateral view is not supported; write: from orders, unnest(items) as i",
	"union":     "union is not supported; give each query a table and a sink, or choose the values with case",
	"intersect": "intersect " + setOfRows, "except": "except between queries " + setOfRows,
	"with":   "with must begin the query, or a subquery after from",
	"select": "a table has one query, and a subquery needs parentheses of its own",
	"values": "values is not supported; choose with case, or declare a file in lookups and use left join … on",
	"insert": onlySelect, "update": onlySelect, "delete": onlySelect, "create": onlySelect,
	"emit":   "a table always receives new records; remove emit changes",
	"isnull": "write is null", "notnull": "write is not null", "escape": `the escape character is always a backslash; remove escape, and write \% and \_`,
	"overlaps": "overlaps is not supported; write start1 < end2 and start2 < end1",
}

const (
	window = "a window function " + perRecord + "use a query on the sink, keep: latest in the sink for the last row of each key, " +
		"or with ordinality to number the elements of a list"
	onlySelect = "a table is defined by a select alone; the sink whose from names the table writes its rows"
)

// Records explains the functions that make typed columns of JSON.
const Records = "select the members with ->> and convert them with ::, as in " +
	"select i ->> 'sku' as sku, (i ->> 'qty')::int as qty from orders, jsonb_array_elements(items) as i"
