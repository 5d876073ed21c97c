-- Older processes cannot read the events and tables that follow. A process reports every 10 seconds, and a worker more often.
-- Both delete their rows when they stop.
DO $$
DECLARE running text;
BEGIN
    SELECT string_agg(format('%s (pid %s)', host, pid), ', ' ORDER BY host, pid) INTO running
        FROM processes WHERE seen_at > clock_timestamp() - interval '30 seconds';
    IF running IS NOT NULL OR EXISTS (SELECT FROM workers WHERE heartbeat_at > clock_timestamp() - interval '10 seconds') THEN
        RAISE EXCEPTION 'an older release is still running on %. Stop every process, and try again. After a kill, wait 30 seconds first. With the Helm chart, scale to zero (UPGRADING.md#from-0120)',
            coalesce(running, 'this database') USING ERRCODE = 'object_in_use';
    END IF;
END $$;
