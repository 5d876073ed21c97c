ALTER TABLE ticket_joins
    DROP COLUMN IF EXISTS told_waiting,
    DROP COLUMN IF EXISTS waiter,
    DROP COLUMN IF EXISTS waiting_until,
    DROP COLUMN IF EXISTS delivered_to;
