-- Compares a month of payouts with the provider's statement, which it reads from statement.csv.
-- docs/audit.md#close-a-month says what each result means.
--
--   psql "$DB" -f close-month.sql -v from=2027-03-01T00:00Z -v until=2027-04-01T00:00Z -v upstream=bank -v path=/payouts
--
--   from, until  the month, without its end
--   upstream     the provider's name in the configuration
--   path         how the path of a payout starts
--   sign         -1 if the statement has payouts as negative amounts; the default is 1
--   days         how long a payout may take to settle; the default is 5
--
-- The rule for payouts must have report: {amount: …, currency: …, id: …}. The script compares IDs and amounts, but no currencies.
\set ON_ERROR_STOP on
\set QUIET on
\encoding UTF8
\if :{?from} \else \set from '' \endif
\if :{?until} \else \set until '' \endif
\if :{?upstream} \else \set upstream '' \endif
\if :{?path} \else \set path '' \endif
\if :{?sign} \else \set sign 1 \endif
\if :{?days} \else \set days 5 \endif
SELECT '' IN (:'from', :'until', :'upstream', :'path') OR :'sign' NOT IN ('1', '-1') AS bad_variables \gset
\if :bad_variables
    DO $$ BEGIN RAISE 'set from, until, upstream and path with psql -v, and sign only to 1 or -1'; END $$;
\endif

-- 1. Read the statement as whole lines. LATIN1 accepts any byte, and no statement has this delimiter or this quote.
DISCARD TEMP;
CREATE TEMP TABLE lines (number integer GENERATED ALWAYS AS IDENTITY, line text);
\copy lines (line) FROM 'statement.csv' WITH (FORMAT csv, ENCODING 'LATIN1', DELIMITER E'\x01', QUOTE E'\x02')

-- 2. Take the ID and the amount from each line. Stop at a line that could be read in two ways.
CREATE TEMP TABLE statement (id text, amount numeric);
DO $$
DECLARE
    spaces CONSTANT text := E' \t\u00a0\ufeff';
    l record;
    entry text; -- a line, or several if a quoted cell has a line break
    starts integer;
    separator text;
    cell text; -- the pattern of a cell and its separator
    cells text[];
    width integer; -- of the first line
    is_first boolean;
BEGIN
    FOR l IN SELECT number, coalesce(line, '') AS line FROM lines ORDER BY number LOOP
        BEGIN
            l.line := convert_from(convert_to(l.line, 'LATIN1'), 'UTF8');
        EXCEPTION WHEN character_not_in_repertoire THEN
            NULL; -- some spreadsheets do not save UTF-8
        END;
        IF l.line ~ '^(ÿþ|þÿ)' THEN
            RAISE 'statement.csv is in UTF-16; save it as UTF-8';
        ELSIF entry IS NULL THEN
            CONTINUE WHEN btrim(l.line, spaces || ',;"') IN ('', 'sep=');
            starts := l.number;
        ELSIF l.line ~ format('^[^" %1$s]+%1$s-?[0-9.]+(%1$s|$)', separator) THEN
            EXIT; -- a stray quotation mark would swallow this payout
        END IF;
        entry := concat_ws(' ', entry, ltrim(l.line, E'\ufeff'));

        IF separator IS NULL THEN
            separator := coalesce(substring(regexp_replace(entry, '"[^"]*"', '', 'g') FROM E'[,;\t]'), ',');
            cell := format('( *"(?:[^"]|"")*" *| *[^ "%1$s][^%1$s]*| *)%1$s', separator);
        END IF;
        CONTINUE WHEN entry || separator !~ ('^(?:' || cell || ')+$');
        cells := ARRAY(SELECT btrim(m[1], spaces || '"') FROM regexp_matches(entry || separator, cell, 'g') m);
        is_first := width IS NULL;
        width := coalesce(width, cardinality(cells));
        cells[2] := regexp_replace(replace(cells[2], '−', '-'), ',([0-9]{1,2})$', '.\1'); -- a decimal comma

        IF is_first AND cells[1] !~ '[0-9]' AND cells[2] ~ '^[^0-9]{2}' THEN
            NULL; -- the heading
        ELSIF cells[2] IS NULL OR cells[2] !~ '^[+-]?[0-9]+([.][0-9]+)?$' OR (cardinality(cells) > width AND cells[3] ~ '^[0-9.]+$') THEN
            RAISE 'statement.csv, line %: the amount in % is missing or ambiguous', starts, to_json(left(entry, 200))
                USING HINT = 'Each line after the heading has an ID, and then an amount such as 1058.09.';
        ELSE
            INSERT INTO statement VALUES (cells[1], cells[2]::numeric);
        END IF;
        entry := NULL;
    END LOOP;
    IF entry IS NOT NULL THEN
        RAISE 'statement.csv, line %: a quotation mark is not closed', starts;
    ELSIF width IS NULL THEN
        RAISE 'statement.csv is empty';
    END IF;
END $$;
ANALYZE statement;

-- 3. Compare. Compiling this query would take longer than running it.
SET jit = off;
WITH payouts AS NOT MATERIALIZED (
    SELECT ticket, took_effect, finished_at, reversed_at, report->>'id' AS id, upper(report->>'currency') AS currency,
        substring(report->>'amount' FROM '^-?[0-9]+(?:[.][0-9]+)?$')::numeric AS amount
    FROM audit.records WHERE upstream = :'upstream' AND method = 'POST' AND path ILIKE :'path' || '%'
), margins AS (
    SELECT :'from'::timestamptz - late AS just_before, :'until'::timestamptz - late AS last_days, :'until'::timestamptz + late AS just_after
    FROM make_interval(days => :'days') late
), ours AS ( -- the month's payouts, and as negative lines the bounces that were recorded in it
    SELECT ticket, took_effect, id, currency, amount, false AS is_bounce, finished_at, finished_at AS at FROM payouts
    WHERE finished_at >= :'from' AND finished_at < :'until' AND (took_effect <> 'no' OR reversed_at IS NOT NULL)
    UNION ALL
    SELECT ticket, took_effect, id, currency, -amount, true, finished_at, reversed_at FROM payouts
    WHERE reversed_at >= :'from' AND reversed_at < :'until'
), compared AS (
    SELECT id, amount, ticket, took_effect, currency, is_bounce, finished_at, at, ours.amount AS our_amount, theirs.listed IS NOT NULL AS listed,
        count(*) OVER (PARTITION BY id, amount) > 1 AS repeated,
        sum(ours.amount) OVER (PARTITION BY ticket, theirs.listed) = 0 AS cancels_out,
        bool_or(ticket IS NULL) OVER (PARTITION BY id, sign(amount)) AS other_amount
    FROM ours FULL JOIN (SELECT id, amount * :sign AS amount, true AS listed FROM statement) theirs USING (id, amount)
), known AS ( -- the tickets of the statement's other lines, from any month
    SELECT DISTINCT ON (id) * FROM payouts
    WHERE EXISTS (SELECT FROM compared WHERE ticket IS NULL) AND id IN (SELECT id FROM compared WHERE ticket IS NULL)
    ORDER BY id, ticket DESC
), results AS (
    SELECT CASE WHEN took_effect = 'unknown' THEN 'in doubt'
            WHEN listed AND repeated THEN 'repeated'
            WHEN listed THEN 'matches'
            WHEN other_amount THEN 'amount differs'
            WHEN cancels_out THEN 'cancels out'
            WHEN is_bounce AND (finished_at < :'from' OR at >= last_days) THEN 'timing: bounce booked in another month'
            WHEN at >= last_days THEN 'timing: not settled yet'
            ELSE 'only in Countersign' END AS result,
        ticket, id, amount, currency, our_amount
    FROM compared, margins WHERE ticket IS NOT NULL
    UNION ALL
    SELECT CASE WHEN k.ticket IS NULL THEN 'only in the statement'
            WHEN k.took_effect = 'unknown' THEN 'in doubt'
            WHEN c.repeated THEN 'repeated'
            WHEN abs(c.amount) IS DISTINCT FROM abs(k.amount) THEN 'amount differs'
            WHEN k.took_effect = 'no' AND k.reversed_at IS NULL THEN 'recorded as failed'
            WHEN c.amount <> k.amount AND k.reversed_at IS NULL THEN 'bounce not recorded'
            WHEN c.amount <> k.amount THEN 'timing: bounce recorded in another month'
            WHEN k.finished_at BETWEEN just_before AND just_after THEN 'timing: sent in another month'
            ELSE 'sent long before or after' END,
        k.ticket, id, c.amount, k.currency, NULL
    FROM compared c LEFT JOIN known k USING (id), margins WHERE c.ticket IS NULL
)
SELECT result, ticket, id, amount, currency, sum(our_amount) OVER (PARTITION BY currency) AS total
FROM results ORDER BY result IN ('matches', 'cancels out'), result LIKE 'timing%', result, id;
