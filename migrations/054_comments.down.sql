-- The new comments describe the older schema too, so they stay.
SELECT 1;
