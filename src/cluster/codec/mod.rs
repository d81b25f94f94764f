//! Physical plan codec: serializes the operators and functions that DataFusion and Ballista do not
//! know.

pub(crate) mod file_version;
pub(crate) mod functions;
pub(crate) mod packing;
pub(crate) mod scalar_functions;

use std::sync::Arc;

use ballista_core::serde::BallistaPhysicalExtensionCodec;
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::compute::SortOptions;
use datafusion::arrow::datatypes::Schema;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Result, internal_err, not_impl_err};
use datafusion::execution::TaskContext;
use datafusion::logical_expr::{AggregateUDF, ColumnarValue, HigherOrderUDF, ScalarUDF, WindowUDF};
use datafusion::physical_expr::expressions::Literal;
use datafusion::physical_expr::scalar_subquery::ScalarSubqueryExpr;
use datafusion::physical_expr::{PhysicalExpr, PhysicalSortExpr};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::proto::ExecutionPlanEncodeCtx;
use datafusion_proto::physical_plan::from_proto::parse_physical_expr_with_converter;
use datafusion_proto::physical_plan::to_proto::serialize_physical_expr_with_converter;
use datafusion_proto::physical_plan::{
    AsExecutionPlan, PhysicalExtensionCodec, PhysicalPlanDecodeContext, PhysicalPlanNodeExt,
    PhysicalProtoConverterExtension,
};
use datafusion_proto::protobuf::physical_plan_node::PhysicalPlanType;
use datafusion_proto::protobuf::{PhysicalExprNode, PhysicalExtensionNode, PhysicalPlanNode};
use prost::Message;
use serde::{Deserialize, Serialize};
use swath_common::traverse::Traverse;
use swath_exec::partitioned_top_n::{GroupLimit, PartitionedTopNExec};
use swath_exec::property_barrier::PropertyBarrierExec;
use swath_functions::aggregate::partial_state::Decomposed;
use swath_functions::bounds::lambdas;
use swath_functions::list::higher_order;

use self::functions::{
    decode_origin, encode_origin, filtered_aggregate, window_function, window_options,
};
use super::planning::seal::{Seal, SealedExec};
use super::scan_codec;
use super::work::WorkExec;

/// The first byte of an encoded node, which identifies its operator.
const SCAN: u8 = b's';
const PARTITIONED_TOP_N: u8 = b'g';
const PROPERTY_BARRIER: u8 = b'p';
const WORK: u8 = b'w';
/// A seal, and then its operator as a message of its own: nested messages have a limited depth.
const SEAL: u8 = b'h';
const BALLISTA: u8 = b'b';
/// One of Ballista's operators, after the encoded functions of its hash keys.
/// Ballista decodes these keys without our codec.
const BALLISTA_WITH_FUNCTIONS: u8 = b'f';

/// The encoding of a function with a lambda that has bounds.
const WITH_BOUNDS: u8 = b'l';

/// Encodes our operators and functions, and delegates to Ballista's codec for the rest.
#[derive(Debug, Default)]
pub(super) struct Codec {
    ballista: BallistaPhysicalExtensionCodec,
}

/// A [`PartitionedTopNExec`] without its input.
#[derive(Debug, Serialize, Deserialize)]
struct EncodedTopN {
    keys: Vec<Vec<u8>>,
    order: Vec<u8>,
    descending: bool,
    nulls_first: bool,
    count: usize,
    keeps_ties: bool,
    is_final: bool,
}

impl PhysicalExtensionCodec for Codec {
    fn try_encode(
        &self,
        node: Arc<dyn ExecutionPlan>,
        bytes: &mut Vec<u8>,
        converter: &dyn PhysicalProtoConverterExtension,
    ) -> Result<()> {
        if let Some(scan) = scan_codec::encode(&node, self, converter)? {
            bytes.push(SCAN);
            bytes.extend(scan);
            return Ok(());
        }
        if let Some(top) = node.downcast_ref::<PartitionedTopNExec>() {
            let expr = |expr: &Arc<dyn PhysicalExpr>| -> Result<Vec<u8>> {
                Ok(converter.physical_expr_to_proto(expr, self)?.encode_to_vec())
            };
            let encoded = EncodedTopN {
                keys: top.keys().iter().map(expr).collect::<Result<_>>()?,
                order: expr(&top.order().expr)?,
                descending: top.order().options.descending,
                nulls_first: top.order().options.nulls_first,
                count: top.limit().count,
                keeps_ties: top.limit().keeps_ties,
                is_final: top.is_final(),
            };
            bytes.push(PARTITIONED_TOP_N);
            return match postcard::to_vec(&encoded) {
                Ok(encoded) => {
                    bytes.extend(encoded);
                    Ok(())
                }
                Err(error) => internal_err!("cannot encode an operator: {error}"),
            };
        }
        if let Some(node) = node.downcast_ref::<WorkExec>() {
            bytes.push(WORK);
            bytes.extend(packing::to_bytes(&node.work)?);
            return Ok(());
        }
        if node.is::<PropertyBarrierExec>() {
            bytes.push(PROPERTY_BARRIER);
            return Ok(());
        }
        let functions = scalar_functions::encode_keys(node.properties().output_partitioning())?;
        if functions.is_empty() {
            bytes.push(BALLISTA);
        } else {
            let Ok(encoded) = postcard::to_vec(&functions) else {
                return internal_err!("cannot encode the functions of an exchange");
            };
            bytes.push(BALLISTA_WITH_FUNCTIONS);
            bytes.extend(encoded);
        }
        self.ballista.try_encode(node, bytes, converter)
    }

    fn try_decode(
        &self,
        bytes: &[u8],
        inputs: &[Arc<dyn ExecutionPlan>],
        context: &TaskContext,
        converter: &dyn PhysicalProtoConverterExtension,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        match (bytes.split_first(), inputs) {
            (Some((&SCAN, rest)), _) => scan_codec::decode(rest, context, self, converter),
            (Some((&PARTITIONED_TOP_N, rest)), [input]) => {
                let Ok(encoded) = postcard::from_bytes::<EncodedTopN>(rest) else {
                    return internal_err!("cannot decode an operator");
                };
                let decoding = PhysicalPlanDecodeContext::new(context, self);
                let schema = input.schema();
                let expr = |bytes: &Vec<u8>| match PhysicalExprNode::decode(bytes.as_slice()) {
                    Ok(node) => converter.proto_to_physical_expr(&node, &schema, &decoding),
                    Err(error) => internal_err!("cannot decode an expression: {error}"),
                };
                let keys = encoded.keys.iter().map(expr).collect::<Result<_>>()?;
                let options = SortOptions {
                    descending: encoded.descending,
                    nulls_first: encoded.nulls_first,
                };
                let order = PhysicalSortExpr::new(expr(&encoded.order)?, options);
                let input = Arc::clone(input);
                Ok(Arc::new(PartitionedTopNExec::new(
                    input,
                    keys,
                    order,
                    GroupLimit { count: encoded.count, keeps_ties: encoded.keeps_ties },
                    encoded.is_final,
                )))
            }
            (Some((&PROPERTY_BARRIER, _)), [input]) => {
                Ok(Arc::new(PropertyBarrierExec::new(Arc::clone(input))))
            }
            (Some((&WORK, rest)), [input]) => {
                Ok(WorkExec::new_plan(packing::from_bytes(rest)?, Arc::clone(input)))
            }
            (Some((&SEAL, rest)), []) => {
                let Ok((seal, rest)) = postcard::take_from_bytes(rest) else {
                    return internal_err!("cannot decode a seal");
                };
                let node = PhysicalPlanNode::try_decode(rest)?;
                let decoding = PhysicalPlanDecodeContext::new(context, self);
                let operator = with_stack(|| converter.proto_to_execution_plan(&node, &decoding))?;
                Ok(SealedExec::new_plan(seal, operator))
            }
            (Some((&BALLISTA, rest)), _) => {
                self.ballista.try_decode(rest, inputs, context, converter)
            }
            (Some((&BALLISTA_WITH_FUNCTIONS, rest)), _) => {
                let Ok((functions, rest)) = postcard::take_from_bytes(rest) else {
                    return internal_err!("cannot decode the functions of an exchange");
                };
                let context = scalar_functions::with_functions(context, functions)?;
                self.ballista.try_decode(rest, inputs, &context, converter)
            }
            _ => internal_err!("cannot decode an operator of unknown type"),
        }
    }

    fn try_encode_udf(&self, function: &ScalarUDF, bytes: &mut Vec<u8>) -> Result<()> {
        scalar_functions::encode(function).map(|recipe| bytes.extend(recipe))
    }

    fn try_decode_udf(&self, name: &str, bytes: &[u8]) -> Result<Arc<ScalarUDF>> {
        scalar_functions::decode(name, bytes)
    }

    fn try_encode_udaf(&self, function: &AggregateUDF, bytes: &mut Vec<u8>) -> Result<()> {
        encode_origin(Decomposed::of_combinator(function)).map(|origin| bytes.extend(origin))
    }

    fn try_decode_udaf(&self, name: &str, bytes: &[u8]) -> Result<Arc<AggregateUDF>> {
        if !bytes.is_empty() {
            return require_function(
                name,
                decode_origin(bytes)?.find_combinator(name).map(Arc::new),
            );
        }
        require_function(name, filtered_aggregate(name))
    }

    fn try_encode_udwf(&self, function: &WindowUDF, bytes: &mut Vec<u8>) -> Result<()> {
        match window_options(function).map(|options| postcard::to_vec(&options)) {
            Some(Ok(encoded)) => bytes.extend(encoded),
            Some(Err(error)) => return internal_err!("cannot encode a window function: {error}"),
            None => {}
        }
        Ok(())
    }

    fn try_decode_udwf(&self, name: &str, bytes: &[u8]) -> Result<Arc<WindowUDF>> {
        let options = postcard::from_bytes(bytes).ok();
        require_function(name, options.and_then(|options| window_function(name, options)))
    }

    fn try_encode_higher_order_function(
        &self,
        function: &HigherOrderUDF,
        bytes: &mut Vec<u8>,
    ) -> Result<()> {
        if lambdas::has_bounds(function) {
            bytes.push(WITH_BOUNDS);
        }
        Ok(())
    }

    fn try_decode_higher_order_function(
        &self,
        name: &str,
        bytes: &[u8],
    ) -> Result<Arc<HigherOrderUDF>> {
        let ours = higher_order::functions().into_iter().find(|it| it.name() == name);
        let registered = functions::registry().higher_order_functions.get(name).cloned();
        let function = require_function(name, ours.map(Arc::new).or(registered))?;
        Ok(if bytes == [WITH_BOUNDS] { lambdas::with_bounds(&function) } else { function })
    }
}

fn require_function<T>(name: &str, found: Option<T>) -> Result<T> {
    found.map_or_else(|| not_impl_err!("function `{name}` does not exist on the cluster"), Ok)
}

/// DataFusion's codec has large stack frames, and a sealed operator takes two of them.
fn with_stack<T>(step: impl FnOnce() -> T) -> T {
    stacker::maybe_grow(512 << 10, 4 << 20, step)
}

/// The message for an operator with its seal.
pub(crate) fn encode_sealed(
    seal: &Seal,
    operator: &Arc<dyn ExecutionPlan>,
    context: &ExecutionPlanEncodeCtx<'_>,
) -> Result<PhysicalPlanNode> {
    let mut node = vec![SEAL];
    node.extend(packing::to_bytes(seal)?);
    with_stack(|| context.encode_child(operator))?.try_encode(&mut node)?;
    let extension = PhysicalExtensionNode { node, inputs: Vec::new() };
    Ok(PhysicalPlanNode { physical_plan_type: Some(PhysicalPlanType::Extension(extension)) })
}

/// Serializes a plan, with each scalar subquery replaced by its value.
///
/// # Errors
/// When the plan contains something that cannot be serialized.
pub(super) fn encode_plan(plan: &Arc<dyn ExecutionPlan>, codec: &Codec) -> Result<Vec<u8>> {
    let node = InlineSubqueries.execution_plan_to_proto(plan, codec)?;
    let mut bytes = Vec::new();
    node.try_encode(&mut bytes)?;
    Ok(bytes)
}

/// Replaces scalar subqueries, which have already run, with literals during serialization.
struct InlineSubqueries;

impl PhysicalProtoConverterExtension for InlineSubqueries {
    fn proto_to_execution_plan(
        &self,
        node: &PhysicalPlanNode,
        decoding: &PhysicalPlanDecodeContext<'_>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        node.try_into_physical_plan_with_context(decoding, self)
    }

    fn execution_plan_to_proto(
        &self,
        plan: &Arc<dyn ExecutionPlan>,
        codec: &dyn PhysicalExtensionCodec,
    ) -> Result<PhysicalPlanNode> {
        PhysicalPlanNode::try_from_physical_plan_with_converter(Arc::clone(plan), codec, self)
    }

    fn proto_to_physical_expr(
        &self,
        node: &PhysicalExprNode,
        schema: &Schema,
        decoding: &PhysicalPlanDecodeContext<'_>,
    ) -> Result<Arc<dyn PhysicalExpr>> {
        parse_physical_expr_with_converter(node, schema, decoding, self)
    }

    fn physical_expr_to_proto(
        &self,
        expr: &Arc<dyn PhysicalExpr>,
        codec: &dyn PhysicalExtensionCodec,
    ) -> Result<PhysicalExprNode> {
        let inlined = Arc::clone(expr).transform_up(|expr| {
            if !expr.is::<ScalarSubqueryExpr>() {
                return Ok(Transformed::no(expr));
            }
            match expr.evaluate(&RecordBatch::new_empty(Arc::new(Schema::empty())))? {
                ColumnarValue::Scalar(value) => {
                    Ok(Transformed::yes(Arc::new(Literal::new(value)) as Arc<dyn PhysicalExpr>))
                }
                ColumnarValue::Array(_) => internal_err!("a scalar subquery evaluated to an array"),
            }
        });
        serialize_physical_expr_with_converter(&inlined.data()?, codec, self)
    }
}
