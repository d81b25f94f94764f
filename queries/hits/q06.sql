-- First and last day, computed from the partition directories.
SELECT min(event_date), max(event_date) FROM 'testdata/hits';
