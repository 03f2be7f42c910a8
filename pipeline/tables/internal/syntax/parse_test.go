package syntax

import (
	"errors"
	"strings"
	"testing"
)

// prefix writes a tree with each operator before its operands.
func prefix(n *Node) string {
	if len(n.Args) == 0 {
		return n.Text
	}
	parts := []string{strings.TrimSpace(n.Text + " " + n.Type.Name)}
	for _, a := range n.Args {
		parts = append(parts, prefix(a))
	}
	return "(" + strings.Join(parts, " ") + ")"
}

func TestPrecedence(t *testing.T) {
	f := func(source, want string) {
		t.Helper()
		if n, err := ParseExpression(source); err != nil {
			t.Errorf("%s: %v", source, err)
		} else if prefix(n) != want {
			t.Errorf("%s is %s, want %s", source, prefix(n), want)
		}
	}
	f("a or b and not c = d", "(or a (and b (not (= c d))))")
	f("a - b - c * d % e", "(- (- a b) (% (* c d) e))")
	f("a || b + 1 like c", "(like (|| a (+ b 1)) c)")
	f("a = b is not null", "(not (is null (= a b)))")
	f("a not between 1 and 2 and b", "(and (not (between a 1 2)) b)")
	f("a -> 'x' ->> 'y' != 'it''s'", "(<> (->> (-> a x) y) it's)")
	f("-1::text", "(- (cast text 1))")
	f("- a.b[1] at time zone z", "(at time zone (- (element_at (b a) 1)) z)")
	f("a/* c */+.5e1 -- d", "(+ a .5e1)")
	f("a -- c\r+ b", "(+ a b)")
	f("trim(leading 'x' from a)", "(ltrim a x)")
	f("a::timestamp with time zone", "(cast timestamptz a)")
	f("a #> b #>> c ? d = e @> f - g", "(= (? (#>> (#> a b) c) d) (@> e (- f g)))")
	f("a<@b or a?|b or a<<=b", "(or (or (<@ a b) (?| a b)) (<<= a b))")
	f("2 * -a ^ b ^ c", "(* 2 (^ (^ (- a) b) c))")
	f("a = any (array[1, b]) and c", "(and (op any a = (array [] 1 b)) c)")
	f("a not like any (b)", "(not (op all a like b))")
	f(`E'a\tb\'c''\\\x41\101\u00e9\ud83d\ude00\q'`, "a\tb'c'\\AAé😀q")
	f("timestamp(3) with time zone 'x' < double precision '1'", "(< (cast timestamptz x) (cast double 1))")
	f("character varying(3) 'x' || left(a, 1)", "(|| (cast varchar x) (left a 1))")
	f("a + interval '2' day", "(+ a (cast interval 2 day))")
}

func TestTableName(t *testing.T) {
	f := func(source, want string) {
		t.Helper()
		if s, err := Parse(source); err != nil {
			t.Errorf("%s: %v", source, err)
		} else if s.From.Text != want {
			t.Errorf("%s reads %s, want %s", source, s.From.Text, want)
		}
	}
	f("select a from Orders;", "orders")
	f("select a from orders-eu-2b o where a-b > 0", "orders-eu-2b")
	f("select a from 2026_orders", "2026_orders")
	f(`select a from "order"`, "order")
	f(`select a from "-a--b"`, "-a--b")
	f("select a from orders--comment", "orders")
	s, err := Parse("select substring(a from b-1), a is distinct from b-1 from t")
	if err != nil || prefix(s.Items[0].Node) != "(substring a (- b 1))" || prefix(s.Items[1].Node) != "(is distinct from a (- b 1))" {
		t.Errorf("a subtraction after another from: %+v, %v", s, err)
	}
}

// FuzzParse checks that an error lies within the text.
func FuzzParse(f *testing.F) {
	f.Add(`select *, a.*, -1.5e3, 'it''s' as "x" from my-t o, unnest(a[1].b) with ordinality as u(e, n) where not a between 1 and 2;`)
	f.Add("case a when 1 then cast(b as numeric(3,1)) else extract(year from date '2026-01-01' + interval '1 day') end /* c */ is not null -- d")
	f.Add("timestamp without time zone")
	f.Fuzz(func(t *testing.T, source string) {
		_, query := Parse(source)
		_, expression := ParseExpression(source)
		_, typeName := ParseType(source)
		lines := strings.Split(source, "\n")
		for _, err := range []error{query, expression, typeName} {
			e, ok := errors.AsType[*Error](err)
			if err != nil && (!ok || e.Line < 1 || e.Line > len(lines) || e.Column < 1 || e.Column > 1+len([]rune(lines[e.Line-1]))) {
				t.Errorf("%v is outside %q", err, source)
			}
		}
	})
}
